package wal

import (
	"weir/disk/record"
	"weir/spec/assert"
	"weir/spec/ident"
)

// group is the log's state for a live group: the fields that a table repeats, and the locations of its entries.
type group struct {
	id           ident.Group
	records      uint64 // number of the newest record
	fresh        bool   // no record is written yet
	staged       bool   // part of the append in progress
	stamp        uint64 // of the last append frame that lists the group
	hardState    HardState
	hasHardState bool
	meta         []byte
	compact      uint64 // entries <= compact are not needed
	last         uint64 // index of the newest entry, or compact
	damaged      bool   // sticky until a reset
	misread      uint64 // its oldest segment when a relocation last found damage
	spans        []span // which segments hold needed entries, in ascending order of both
}

// span records that a segment holds the entries [first, last] of a group, each in one record of the extent.
type span struct {
	extent
	first, last uint64
	bytes       int64 // of these records
	superseded  bool  // the extent also has entries after last
}

// extent is the bytes [from, to) of a segment.
type extent struct {
	segment  uint64
	from, to int64
}

func (e extent) includes(p record.Place) bool {
	return p.Segment == e.segment && e.from <= p.Offset && p.Offset < e.to
}

// refs counts for each live segment how many spans lie in it.
type refs struct {
	segments []segmentRef // ascending ids
}

type segmentRef struct {
	id   uint64
	refs int
	size int64 // of its file
	keep bool  // holds records of a damaged group: it is set aside, not reused

	key      *record.Key
	appended int64 // bytes of its appends
	needed   int64 // bytes of its spans
}

func (r *refs) find(id uint64) *segmentRef {
	for i := len(r.segments) - 1; i >= 0; i-- { // nearly always the newest
		if r.segments[i].id == id {
			return &r.segments[i]
		}
	}
	assert.Unreachable("span in a segment that is not live", id)
	return nil
}

func (r *refs) remove(s span) {
	segment := r.find(s.segment)
	segment.refs--
	segment.needed -= s.bytes
	assert.True(segment.refs >= 0, "references of a segment >= 0", s.segment)
	assert.True(segment.refs > 0 || segment.needed == 0, "no bytes are needed of a segment without references", s.segment)
}

// pins reports whether the group needs a segment below an id.
func (g *group) pins(below uint64) bool { return len(g.spans) > 0 && g.spans[0].segment < below }

// bytes estimates the size of the group's entries.
func (g *group) bytes() (bytes int64) {
	for i := range g.spans {
		bytes += g.spans[i].bytes
	}
	return bytes
}

// restate returns w, and if that raises the compaction mark, with the whole state of the group. Recovery then needs no earlier record
// except for its entries.
func (g *group) restate(w Write) Write {
	if w.Reset || w.Compact <= g.compact || !g.hasHardState || g.meta == nil {
		return w
	}

	if !w.HasHardState {
		w.HardState, w.HasHardState = g.hardState, true
	}
	if w.Meta == nil {
		w.Meta = g.meta
	}
	if len(w.Entries) == 0 {
		w.next = max(g.last, w.Compact) + 1
	}
	return w
}

// restates reports whether a record says all that a table would say of its group.
func (w *Write) restates() bool {
	return w.Compact > 0 && w.HasHardState && w.Meta != nil && (len(w.Entries) > 0 || w.next > 0)
}

// apply updates the group for a write with the given frame. It returns false if the entries would leave a gap.
func (g *group) apply(w *Write, frame extent, r *refs) bool {
	if w.Reset {
		g.unpin(r)
		g.compact, g.last, g.damaged = 0, 0, false
	}
	if w.HasHardState {
		g.hardState, g.hasHardState = w.HardState, true
	}
	if w.Meta != nil {
		g.meta = append(g.meta[:0:cap(g.meta)], w.Meta...)
		if g.meta == nil {
			g.meta = []byte{}
		}
	}
	if w.Compact > g.last {
		g.last = w.Compact
	}
	if n := len(w.Entries); n > 0 {
		first, last := w.Entries[0].Index, w.Entries[n-1].Index
		if first > g.last+1 || first == 0 {
			return false
		}
		g.cut(first, r)
		g.extend(span{extent: frame, first: first, last: last, bytes: frame.to - frame.from}, r)
		g.last = last
	}
	if w.Compact > g.compact {
		g.compact = w.Compact
	}
	g.release(r)
	return true
}

// cut forgets the entries from the index on.
func (g *group) cut(from uint64, r *refs) {
	for i := len(g.spans) - 1; i >= 0 && g.spans[i].last >= from; i-- {
		if g.spans[i].first < from {
			g.spans[i].last, g.spans[i].superseded = from-1, true
			return
		}
		r.remove(g.spans[i])
		g.spans = g.spans[:i]
	}
}

func (g *group) extend(s span, r *refs) {
	segment := r.find(s.segment)
	segment.needed += s.bytes

	if n := len(g.spans); n > 0 {
		if newest := &g.spans[n-1]; newest.segment == s.segment && newest.last+1 == s.first && !newest.superseded {
			newest.last, newest.to = s.last, s.to
			newest.bytes += s.bytes
			return
		}
	}
	segment.refs++
	g.spans = append(g.spans, s)
}

// release releases the spans that the compaction mark covers.
func (g *group) release(r *refs) {
	n := 0
	for n < len(g.spans) && g.spans[n].last <= g.compact {
		r.remove(g.spans[n])
		n++
	}
	if n > 0 {
		g.spans = append(g.spans[:0], g.spans[n:]...)
	}

	// One entry that is left of a large record must not count as all of it. The sizes of entries are unknown, so take them as equal.
	if len(g.spans) > 0 && g.spans[0].first <= g.compact {
		s := &g.spans[0]
		compacted := s.bytes / int64(s.last-s.first+1) * int64(g.compact-s.first+1)
		r.find(s.segment).needed -= compacted
		s.bytes -= compacted
		s.first = g.compact + 1
	}
}

// unpin releases all spans.
func (g *group) unpin(r *refs) {
	for _, s := range g.spans {
		r.remove(s)
	}
	g.spans = g.spans[:0]
}
