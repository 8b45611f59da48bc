// Package checkpoint keeps the newest durable state of one group as sections: numbered pieces of bytes that are written
// only when they change.
//
// It promises that Write is atomic: after a power loss Load returns the state as of one Write, at least the newest that
// returned nil. Damage to bytes that are known to have been durable is ErrCorrupt, never an older or an empty state. It
// does not know what sections mean. A Store is used by one caller at a time.
//
// The directory of a group holds one file, "000000000000000a.ckpt" for generation 10, besides what a crash leaves:
//
//	+--------+---------+---------+--------+--------+---------+--------+
//	| header | section | section | commit | delete | section | commit |
//	+--------+---------+---------+--------+--------+---------+--------+
//	         \________ one Write ________/\________ the next ________/
//
// The frames are those of package record, after its preamble, and bound to a secret of the file, to the group and to the
// generation, so that neither another group's checkpoint nor anything that a client has sent passes for one; little-endian numbers:
//
//	header   version (2 bytes), generation (8)
//	section  id (8), data
//	delete   ids (8 each)
//	commit   number (8), start of its update (8), frames of it (8), index (8), term (8), meta
//
// A commit counts only when its update starts where the commit before it ends and its number is the next. What a torn
// Write left behind is zeroed before another one begins. When more than half of a file is superseded, the live sections
// go into a file of the next generation, which is written and synced under a temporary name, renamed, and made durable
// before the old one is removed.
//
// # Crash and damage
//
// Invalid bytes after the last valid commit are a torn write, unless a valid commit of a later update follows them. A damaged last commit
// looks torn, so Load returns the previous state. The caller detects that case from the log, whose compaction mark must not exceed the
// index of the checkpoint.
package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// Mark is a position in the log of a group.
type Mark struct {
	Index, Term uint64
}

// Section is a piece of state.
type Section struct {
	// ID identifies the section within its group.
	ID uint64
	// Data is its content, at most SectionBytesMax.
	Data []byte
}

// Update holds the changes since the previous Write.
type Update struct {
	// Index and Term are the newest log entry that the state includes.
	Index, Term uint64
	// Put are new or changed sections, Delete the ids of those that no longer exist. No id occurs twice.
	Put    []Section
	Delete []uint64
	// Meta replaces the opaque bytes that go with the state.
	Meta []byte
	// Whole says that Put has all sections, ascending by id. Nothing of the previous state is read or kept, so it may be damaged.
	Whole bool
	// Rewrite asks for a new file, so that nothing is left of superseded and deleted sections once the pins of the old one have ended.
	Rewrite bool
}

// State is a whole checkpoint. The zero State means that there is none.
type State struct {
	// Index and Term are the newest log entry that the state includes.
	Index, Term uint64
	// Meta are the opaque bytes of the newest update.
	Meta []byte
	// Sections are all sections, ascending by id. The caller owns their data. In a large checkpoint, keeping one may keep a
	// mebibyte of its neighbours in memory.
	Sections []Section
}

const (
	// SectionBytesMax bounds the data of a section.
	SectionBytesMax = record.PayloadBytesMax - 8

	version         = 2
	versionOld      = 1        // its frames are not bound to a secret; it is read and no longer written
	garbageBytesMin = 64 << 10 // a file with less garbage is not worth rewriting
	flushBytes      = 1 << 20  // frames are written in pieces of about this size
	commitBytes     = 5 * 8
)

// ErrCorrupt means that a checkpoint which was durable is damaged. It is record.ErrCorrupt.
var ErrCorrupt = record.ErrCorrupt

// ErrVersion means that the checkpoint was written in a format that this program does not know.
var ErrVersion = errors.New("unknown version of a checkpoint")

const (
	frameHeader  record.Type = 1
	frameSection record.Type = 2
	frameDelete  record.Type = 3
	frameCommit  record.Type = 4
)

// place is where a section lies: its frame is the bytes [off, off+size) of the file. The zero place is none.
type place struct {
	off int64
	n   uint32 // bytes of the section's data
	sum uint32 // CRC-32C of id and data, which also goes along when the section is sent to another server
}

func (p place) size(key *record.Key) int {
	if p.off == 0 { // where the file begins
		return 0
	}
	return key.Size(8 + int(p.n))
}

// keyOf returns the key of a file; those without a secret are of versionOld.
func keyOf(secret record.Secret, group ident.Group, generation uint64) *record.Key {
	if secret == (record.Secret{}) {
		return record.OldKey(generation)
	}
	return record.NewKey(secret, "weir checkpoint", uint64(group), generation)
}

// change is a section that an update puts at a place, or deletes where there is no place.
type change struct {
	id uint64
	place
}

// commit is the payload of a frameCommit.
type commit struct {
	number      uint64
	start       int64
	frames      uint64
	index, term uint64
	meta        []byte
}

func (c *commit) append(dst []byte) []byte {
	for _, n := range [...]uint64{c.number, uint64(c.start), c.frames, c.index, c.term} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return append(dst, c.meta...)
}

func decodeCommit(p []byte) (commit, bool) {
	if len(p) < commitBytes {
		return commit{}, false
	}
	n := func(i int) uint64 { return binary.LittleEndian.Uint64(p[8*i:]) }
	return commit{n(0), int64(n(1)), n(2), n(3), n(4), p[commitBytes:]}, true
}

// file is a decoded checkpoint file.
type file struct {
	generation uint64
	key        *record.Key
	last       commit // the newest commit that counts
	end        int64  // after it
	torn       int64  // if above end, a torn update may have left frames up to here
	sections   places
	live       int64 // bytes of the frames of the sections

	unconfirmed bool  // the last update may not be durable; see confirm.go
	doubted     int64 // if above end, the pages up to here are in doubt; see vfs.Confirm
}

// parse reads a checkpoint file of a group. loaded, if not nil, receives its sections.
func parse(r *reader, group ident.Group, generation uint64, loaded *contents) (file, error) {
	if loaded != nil {
		r.keep = loaded.memory
	}
	secret, ok := record.ParsePreamble(r.from(0, record.PreambleBytes))
	f := file{generation: generation, key: keyOf(secret, group, generation), sections: places{}}
	off, known := int64(0), uint16(versionOld)
	if ok {
		off, known = record.PreambleBytes, version
	}
	frame, err := r.frame(f.key, off)
	if err != nil || frame.Type != frameHeader || len(frame.Payload) < 2 {
		return file{}, fmt.Errorf("header of group %d: %w", group, ErrCorrupt)
	}
	if v := binary.LittleEndian.Uint16(frame.Payload); v != known {
		return file{}, fmt.Errorf("version %d: %w", v, ErrVersion)
	}
	f.end = frame.End
	at := frame.End
	var pending []change
	frames := uint64(0)
	for {
		frame, err := r.frame(f.key, at)
		if err != nil {
			break
		}
		off := at
		at = frame.End
		frames++
		switch {
		case frame.Type == frameSection && len(frame.Payload) >= 8:
			section := place{off, uint32(len(frame.Payload) - 8), record.Checksum(0, frame.Payload)}
			put := change{id: binary.LittleEndian.Uint64(frame.Payload), place: section}
			if loaded != nil {
				loaded.add(loadedSection{Section{put.id, frame.Payload[8:]}, off, int(at - off)}, r.at)
			}
			pending = append(pending, put)
			continue
		case frame.Type == frameDelete && len(frame.Payload)%8 == 0:
			for p := frame.Payload; len(p) > 0; p = p[8:] {
				pending = append(pending, change{id: binary.LittleEndian.Uint64(p)})
			}
			continue
		}
		c, ok := decodeCommit(frame.Payload)
		if frame.Type != frameCommit || !ok || c.start != f.end || c.number != f.last.number+1 || c.frames != frames {
			break
		}
		c.meta = slices.Clone(c.meta)
		f.accept(c, frame.End, pending, loaded)
		pending, frames = pending[:0], 0
	}
	if f.last.number == 0 {
		return file{}, fmt.Errorf("no commit: %w", ErrCorrupt)
	}
	if later, ok := findLater(r, &f); ok {
		return file{}, fmt.Errorf("bad bytes between offset %d and the update at %d: %w", f.end, later, ErrCorrupt)
	}
	f.torn = r.size // zeros count too, because the device may lack them
	f.unconfirmed = f.last.number > 1
	return f, nil
}

// accept makes a committed update part of the file. loaded, if not nil, loses the sections that it supersedes.
func (f *file) accept(c commit, end int64, changes []change, loaded *contents) {
	f.last, f.end = c, end
	for _, ch := range changes {
		old := f.sections.swap(ch.id, ch.place)
		f.live += int64(ch.size(f.key) - old.size(f.key))
		if loaded != nil && old.off != 0 {
			loaded.drop(old.off)
		}
	}
}

// findLater returns the start of an update that was begun after one whose frames are bad.
func findLater(r *reader, f *file) (int64, bool) {
	for off := f.end; off < r.size; {
		at, ok := r.find(f.key, off)
		if !ok {
			return 0, false
		}
		frame, err := r.frame(f.key, at)
		off = at + record.Align
		if err != nil {
			continue
		}
		off = frame.End
		if c, ok := decodeCommit(frame.Payload); ok && frame.Type == frameCommit && c.start > f.end {
			return c.start, true
		}
	}
	return 0, false
}

// section returns the data in the frame at the place of a section. The error wraps ErrCorrupt when the frame is not the one
// that was written there.
func (p place) section(frame []byte, id uint64, key *record.Key) ([]byte, error) {
	got, err := key.Next(frame, p.off, p.off+1)
	same := err == nil && got.Type == frameSection && len(got.Payload) == 8+int(p.n) && record.Checksum(0, got.Payload) == p.sum
	if !same || binary.LittleEndian.Uint64(got.Payload) != id {
		return nil, fmt.Errorf("section %d at offset %d of the checkpoint: %w", id, p.off, ErrCorrupt)
	}
	return got.Payload[8:len(got.Payload):len(got.Payload)], nil
}

// readGeneration parses the file of a generation. loaded is as for parse.
func readGeneration(fs vfs.FS, dir string, group ident.Group, generation uint64, loaded *contents) (f file, err error) {
	err = read(fs, dir, generation, func(r *reader) error {
		f, err = parse(r, group, generation, loaded)
		if err != nil {
			return fmt.Errorf("checkpoint %d: %w", generation, err)
		}
		return nil
	})
	return f, err
}
