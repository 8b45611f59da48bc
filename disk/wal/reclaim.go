package wal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// Segments are released oldest first, so one group that does not compact would keep all that the others write. The log therefore relocates
// the entries of such a group: it reads them back and appends them again. That takes nothing of the owner, who may be unable to run the group.
//
// The copy is an ordinary record, which supersedes the entries from its first on. So it must hold all entries of its group, and a crash
// leaves either the copy or the originals.

const (
	// relocationBytes bounds the entries that are held in memory, and relocatedAppendBytes those of one append. One group may exceed both.
	relocationBytes      = 64 << 20
	relocatedAppendBytes = 4 << 20
	// roomShare is the part of Room that a relocation may take on a full disk.
	roomShare = 4
)

// reclaimState is what Reclaim remembers, so that it asks the disk only once in a segment.
type reclaimState struct {
	failed   uint64 // the segment that was current when it last failed
	measured uint64 // the same when it last set tight
	tight    bool   // the free space will soon be too little to copy the needed entries
}

// relocation is one pass over the log, which collects the entries of some groups. They may go on writing meanwhile.
type relocation struct {
	below      uint64 // the segments with lower ids are to be freed
	groups     []*relocated
	byID       map[ident.Group]*relocated
	cursor     record.Place // all frames of the groups before it have been read
	unreadable error        // of a read that may succeed another time
}

// relocated is a group with the entries that have been read of it, in the order of the log.
type relocated struct {
	*group
	entries []readEntry
}

// Reclaim does one piece of the work that bounds the log: it reads about that many bytes, and appends at most once. It reports whether there
// is more to do. The owner calls it when idle, and after each Append with a multiple of the bytes appended.
//
// The error says why old segments stay. Unless a write has poisoned the log, it remains usable, and Reclaim tries again in the next segment.
func (l *Log) Reclaim(bytes int64) (more bool, err error) {
	if l.err != nil || l.relocation == nil && (l.reclaim.failed == l.id || !l.overgrown()) {
		return false, nil
	}

	more, err = l.relocate(l.live.segments[len(l.live.segments)/2].id, bytes)
	if err != nil {
		l.reclaim.failed = l.id
	}
	return more, err
}

// overgrown reports whether the log exceeds its bound. That grows with the needed entries, so that copying them is paid for by what it frees.
func (l *Log) overgrown() bool {
	if len(l.live.segments) <= segmentsKept {
		return false
	}
	if l.opts.Buggify.Now("relocate-log", 10) {
		return true
	}

	var held, needed, freeable int64
	segmentBytes := l.pace.segmentBytes
	for i := range l.live.segments {
		s := &l.live.segments[i]
		held += max(s.appended, segmentBytes/2) // one that was ended early still takes a file and a table
		needed += s.needed
		if i < len(l.live.segments)-segmentsKept {
			freeable += s.appended - s.needed
		}
	}

	// A disk that is filling up must not wait for the bound, or it would have no space left for the copy.
	worthwhile := freeable > max(segmentBytes, needed/2)
	if worthwhile && l.reclaim.measured != l.id {
		l.reclaim.measured = l.id
		l.reclaim.tight = l.spendable() < 2*(needed+segmentBytes)
	}
	return worthwhile && l.reclaim.tight || held > int64(l.opts.LiveSegmentsMax)*segmentBytes+2*needed
}

// relocate continues the relocation, or begins one for the segments below an id. It returns false if no group needs these.
func (l *Log) relocate(below uint64, bytes int64) (more bool, err error) {
	if l.relocation == nil {
		if l.relocation, err = l.planRelocation(below); l.relocation == nil {
			return false, err
		}
	}

	r := l.relocation
	r.forgetUnpinned()
	complete, err := l.readBack(r, bytes)
	if complete {
		err = l.appendRelocated(r)
		r.forgetUnpinned()
	}

	if err != nil || len(r.groups) == 0 {
		l.relocation = nil
	}
	return err == nil, err
}

// planRelocation selects groups with entries in the segments below an id, oldest first. It returns nil if there are none.
func (l *Log) planRelocation(below uint64) (*relocation, error) {
	pinning := slices.DeleteFunc(l.sortedGroups(), func(g *group) bool { return !g.pins(below) })
	if len(pinning) == 0 {
		return nil, nil
	}
	slices.SortStableFunc(pinning, func(a, b *group) int { return cmp.Compare(a.spans[0].segment, b.spans[0].segment) })

	r := &relocation{below: below, byID: map[ident.Group]*relocated{}}
	oldest := pinning[0].spans[0].segment
	affordable := l.affordable()
	var total int64
	for _, g := range pinning {
		total += g.bytes()

		var obstacle error
		if g.bytes() > AppendBytesMax {
			obstacle = ErrTooLarge
		} else if total > affordable {
			obstacle = vfs.ErrNoSpace
		}
		if obstacle != nil && g.spans[0].segment == oldest { // moving only the others would free nothing
			return nil, fmt.Errorf("relocate %d bytes of group %d: %w", g.bytes(), g.id, obstacle)
		}

		if obstacle == nil && (len(r.groups) == 0 || total <= cmp.Or(l.opts.BufferBytes, relocationBytes)) {
			r.byID[g.id] = &relocated{group: g}
			r.groups = append(r.groups, r.byID[g.id])
		}
	}
	return r, nil
}

// affordable returns how many bytes a copy may take.
func (l *Log) affordable() int64 { return max(l.Room()/roomShare, l.spendable()/4*3) }

// spendable returns the free space beyond what the next segments need.
func (l *Log) spendable() int64 {
	free, err := l.fs.Free()
	if err != nil {
		return 2 * AppendBytesMax // the write will tell
	}
	return free - segmentsKept*l.opts.ReserveBytes
}

// forgetUnpinned leaves out the groups that have been relocated, compacted, reset or dropped.
func (r *relocation) forgetUnpinned() {
	r.groups = slices.DeleteFunc(r.groups, func(g *relocated) bool {
		if g.pins(r.below) {
			return false
		}
		delete(r.byID, g.id)
		return true
	})
}

// appendRelocated appends the entries of the first groups, which have been read to their end.
func (l *Log) appendRelocated(r *relocation) error {
	var writes []Write
	var estimate, payload int64
	for _, g := range r.groups {
		if estimate += g.bytes(); estimate > relocatedAppendBytes && len(writes) > 0 {
			break
		}

		entries, whole := g.needed()
		if !whole && r.unreadable != nil {
			return &ReadBackError{g.id, r.unreadable}
		}
		if !whole {
			return &ReadBackError{g.id, l.noteDamage(g.group)}
		}

		writes = append(writes, Write{Group: g.id, Entries: entries})
		for i := range entries {
			payload += int64(len(entries[i].Data))
		}
	}

	// The disk may have filled since the plan was made, and an append that fails keeps the space that it has taken.
	if payload > l.affordable() {
		return fmt.Errorf("relocate %d bytes: %w", payload, vfs.ErrNoSpace)
	}
	if err := l.Append(writes); err != nil {
		return err
	}
	return errors.Join(l.Sync(), l.Shed(), l.Secure()) // the next copy may need the space
}

// noteDamage handles a group of which a record did not read back as it was written. The first time it only reports that: the owner may
// compact beyond it, or the next read may succeed. The second time it has the segments of the group set aside. Unless a compaction follows,
// the next Open then finds entries missing.
func (l *Log) noteDamage(g *group) error {
	first := g.spans[0].segment
	if g.misread != first {
		g.misread = first
		return fmt.Errorf("segment %d or a later one: %w", first, ErrCorrupt)
	}

	for _, s := range g.spans {
		l.live.find(s.segment).keep = true
	}
	g.unpin(&l.live)
	return fmt.Errorf("its segments from %d on are set aside: %w", first, ErrCorrupt)
}
