// Package wal is the write-ahead log of a node: one log for all its Raft groups.
//
// It promises that after Append returns nil (and, in lazy mode, after Sync returns nil) every write given survives any
// power loss; that what Open recovers for a group is what was appended, possibly followed by writes whose Append never
// returned, and nothing else; and that damage to bytes that were durable is reported as damage of the groups that it can
// concern, never read as the end of the log. It does not know what entries mean, keeps no entries in memory, and gives
// none back after recovery: the owner keeps the tail of each group. A Log is used by one caller at a time.
//
// # Files
//
//	0000000000000007.seg   segments; the name is the id of the segment, an id is never used twice
//	mark                   two slots with the newest known synced position
//
// A segment is a preamble and a sequence of frames of package record, bound to a secret of the segment, to its id and to their offsets:
//
//	+--------+-------+- - -+--------+-------+-------+--------+-------+- - -
//	| header | table |     | append | group | group | append | group |
//	+--------+-------+- - -+--------+-------+-------+--------+-------+- - -
//	                       \_______ one Append _____/
//
// The header names the segment before it and where that one ends; the table repeats, for every live group, its hard
// state, its opaque bytes, its compaction mark, its last index and how many records it has written. So a segment can be
// released as soon as no group needs its entries, without copying anything. A file that is released is renamed to a new
// id and overwritten: its old frames are bound to the old secret and no longer frames. Nor are frames that clients have put into
// their messages, wherever in the file these lie (see package record). The next header and the mark repeat the secret of a segment,
// should its first sector be damaged. Segments of version 1 have no secrets; they are read, and none of them takes another frame.
//
// Each append begins with an append frame: the offset up to which the segment was synced before the append was written,
// how many groups the log has had, and which groups the appends before it wrote, back to two pages before. A group frame
// carries a record number, counting the records of its group.
//
// # Space
//
// With Options.ReserveBytes the file of the next segment is allocated before it is needed, and so is the reserve for a full disk: it is used
// in place, so that no other writer can take it. Segments double in size whenever that much has been appended, and Trim returns to the
// smallest. A reader need not know: it takes the size of a segment from its file.
//
// Reclaim bounds the log whatever its groups do, by appending the entries in old segments again (reclaim.go). Retire and Expunge use that to
// replace all files (expunge.go).
//
// # Crash and damage
//
// A bad frame at offset b of the newest segment is the torn end of the log unless something says that b was synced:
// an append frame after it with a synced offset above b, a mark slot above b, or an unreadable sector at or after b.
// In an older segment everything before the end stated by the next header was synced. What nothing contradicts is cut:
// the log continues at b, after the frames that the torn append may have left behind b have been zeroed and synced. So no
// hole ever stands before a later append. The states that can be told apart are:
//
//   - append n damaged, append n+1 or a later segment or a mark after it: damage, reported;
//   - the last append damaged after it was synced, before the next append and before SaveMark: reads as torn. SaveMark
//     narrows this window; Open, Close and the start of a segment call it, and the owner calls it when idle.
//
// Damage is attributed by record numbers, which are unique even if a group id is reused. A group whose next record or table entry continues
// its count lost nothing; one that restarts its count without a Drop is damaged. The append frame after the damage lists the groups written
// shortly before it. If the damage reaches further back, all groups without a later record are reported too. Reported damage is recorded in
// the table of a new segment and persists until the group is dropped or reset. Segments with records of a damaged group are renamed and
// kept once no other group needs them. The other groups recover normally.
//
// A table, and a record that raises the compaction mark, repeat the state of a group. A lost record before either costs nothing unless it
// had entries above the mark, or followed some.
package wal

import (
	"errors"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/assert"
	"weir/spec/buggify"
	"weir/spec/ident"
)

// Entry is a Raft entry.
type Entry struct {
	Term, Index uint64
	Type        uint8
	Data        []byte
}

// HardState is the persistent state of a Raft replica: its term, its vote in that term, and a lower bound of its commit index.
type HardState struct {
	Term, Vote, Commit uint64
}

// Write is one group's part of an Append. The slices are read during Append only.
type Write struct {
	Group ident.Group
	// Entries have consecutive indexes and follow or overwrite what the group has: the first is at most one above the
	// last index (or above Compact, if that is higher). Entries of the group from the first index on are superseded.
	Entries []Entry
	// HardState replaces the hard state of the group if HasHardState is set.
	HardState    HardState
	HasHardState bool
	// Meta replaces the opaque bytes of the group unless it is nil.
	Meta []byte
	// Compact says that the entries with index <= Compact are no longer needed. Zero, or a value not above the current
	// mark, says nothing. A mark above the last index moves the last index there.
	Compact uint64
	// Reset makes this write the whole state of the group: everything before it is forgotten, damage included. It needs
	// HasHardState and Meta. A replica that installs a snapshot uses it with Compact.
	Reset bool
	// Drop removes the group. Nothing else may be set.
	Drop bool

	next uint64 // in a record without entries that restates its group: the index after the last
}

// Bounds of the log.
const (
	// SegmentBytesDefault is the size of a segment.
	SegmentBytesDefault = 64 << 20
	// AppendBytesMax bounds the encoded size of one Append.
	AppendBytesMax = 256 << 20
	// LiveSegmentsDefault is the default of Options.LiveSegmentsMax.
	LiveSegmentsDefault = 6

	pageBytes     = 4096     // unit of writing: whole pages need no read before the write
	keptBufBytes  = 32 << 20 // a larger append buffer is given back at once
	idleBufBytes  = 1 << 20  // a larger one is given back when the log has nothing to do
	tableBytesMax = 256 << 10
	// tableEntryBytes is more than the usual size of a group's entry in that table, without its metadata.
	tableEntryBytes = 48
	segmentsKept    = 2 // the newest segments stay, so that every table stands in two places or can be recounted
)

// Options configure a log. The zero value means the defaults.
type Options struct {
	// SegmentBytes is the size of a segment: a multiple of 4096. An append that is larger gets a larger segment.
	SegmentBytes int64
	// ReserveBytes, unless 0, is the space that the log keeps allocated ahead of its end (see Room), up to SegmentBytes. Segments then begin
	// at this size, and grow with the load.
	ReserveBytes int64
	// LiveSegmentsMax is how many segments the log may hold, besides twice the needed entries, before Reclaim frees the oldest.
	LiveSegmentsMax int
	// BufferBytes, unless 0, is how much of the log is in memory at a time while it is recovered or relocated; one record may exceed it.
	// Open then returns Group.Unread in place of entries.
	BufferBytes int64
	// Lazy leaves syncing of data to the caller: Append returns after the write, and only Sync makes it durable. Terms, votes,
	// members and what begins or ends a group are synced at once all the same.
	Lazy bool
	// FirstSegment is the id of the first segment of a new log; 0 means 1. Tests use it to simulate an old log.
	FirstSegment uint64
	// Patient makes Open fail with vfs.ErrIO on a read error, which may be transient. Otherwise unreadable data counts as damaged.
	Patient bool
	// Seed is the source of the segments' secrets: random bytes that no client knows, unique to each start.
	Seed record.Seed
	// Beside, if not nil, writes the zeros of the next segment while an append is synced.
	Beside Runner
	// Buggify is nil, except in simulations.
	Buggify *buggify.Local
}

// ErrCorrupt means that data which was durable is damaged. It is record.ErrCorrupt.
var ErrCorrupt = record.ErrCorrupt

// ErrVersion means that the log was written in a format that this program does not know.
var ErrVersion = errors.New("unknown version of the write-ahead log")

// ErrTooLarge means that an append exceeds AppendBytesMax. The log is unchanged.
var ErrTooLarge = errors.New("append is too large")

// ErrDamaged means that a write goes to a group whose log is damaged and is neither a reset nor a drop. The log is
// unchanged.
var ErrDamaged = errors.New("the log of the group is damaged")

// ErrSync means that a sync of appended data has failed. That poisons the log, even if the cause was only a lack of space.
var ErrSync = errors.New("sync segment")

// Passing reports whether an append has failed for a shortage, and can be repeated when that shortage is over.
func Passing(err error) bool {
	shortage := errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, vfs.ErrExhausted)
	return shortage && !errors.Is(err, ErrSync)
}

// ErrClosed means that the log was closed.
var ErrClosed = errors.New("the write-ahead log is closed")

// Recovered is the state that Open found.
type Recovered struct {
	// Groups are the sound groups, in ascending order of id.
	Groups []Group
	// Damaged are the groups that lost or may have lost something that was durable, in ascending order of id.
	Damaged []Damage
	// Incomplete says that damage may hide groups that are in neither list.
	Incomplete bool
	// Segments describe the files read, in order.
	Segments []SegmentInfo
	// Notes are diagnostics for the operator, in the order of discovery.
	Notes []string
}

// Group is the recovered state of one group.
type Group struct {
	ID           ident.Group
	HardState    HardState
	HasHardState bool
	// Meta is the newest opaque bytes, or nil.
	Meta []byte
	// Compact is the compaction mark; Entries start right above it.
	Compact uint64
	// Entries are consecutive. Their data belong to the receiver; those of one segment share a buffer.
	Entries []Entry
	// Unread, if not nil, takes the place of Entries.
	Unread *Unread
}

// Damage says that a group cannot be recovered from the log.
type Damage struct {
	Group ident.Group
	// Err wraps ErrCorrupt and says what is missing and where.
	Err error
}

// SegmentInfo describes a segment for inspection.
type SegmentInfo struct {
	ID uint64
	// End is the offset after the last frame.
	End int64
	// FileBytes is the size of the file.
	FileBytes int64
	// Appends and Records count frames.
	Appends, Records int
	// Damage are the offsets of bad frames before End.
	Damage []int64
}

func (o Options) normalize() Options {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = SegmentBytesDefault
	}
	if o.LiveSegmentsMax == 0 {
		o.LiveSegmentsMax = LiveSegmentsDefault
	}
	o.ReserveBytes = min(wholePages(o.ReserveBytes), o.SegmentBytes)
	assert.True(o.SegmentBytes > 0, "segments have a size")
	assert.True(o.SegmentBytes%pageBytes == 0, "a segment is a number of pages", uint64(o.SegmentBytes))
	assert.True(o.LiveSegmentsMax >= segmentsKept, "live segments >= segments always kept", uint64(o.LiveSegmentsMax))
	return o
}
