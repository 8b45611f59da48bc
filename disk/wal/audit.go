package wal

import "weir/spec/assert"

// Audit asserts that the log keeps a segment for each entry that is needed, and recounts what Reclaim decides by.
func (l *Log) Audit() {
	if l.err != nil {
		return
	}

	assert.True(!l.releasedEarly, "segments are released only while the log is synced")

	refs, needed := map[uint64]int{}, map[uint64]int64{}
	for _, g := range l.sortedGroups() {
		for _, s := range g.spans {
			segment := l.live.find(s.segment)
			refs[segment.id]++
			needed[segment.id] += s.bytes
		}
		if intact := !g.damaged && g.misread == 0; intact {
			g.auditSpans()
		}
	}

	for _, s := range l.live.segments {
		assert.True(s.refs == refs[s.id], "references of a segment == its spans", s.id, uint64(s.refs), uint64(refs[s.id]))
		assert.True(s.needed == needed[s.id], "needed bytes of a segment == those of its spans", s.id, uint64(s.needed), uint64(needed[s.id]))
	}
}

func (g *group) auditSpans() {
	previous := span{last: g.compact}
	for _, s := range g.spans {
		assert.True(s.first == previous.last+1 && s.first <= s.last, "spans have no gap", uint64(g.id), previous.last, s.first, s.last)
		follows := s.segment > previous.segment || s.segment == previous.segment && s.from >= previous.to
		assert.True(follows, "spans are in the order of the log", uint64(g.id), previous.segment, s.segment)
		previous = s
	}
	assert.True(previous.last == max(g.last, g.compact), "spans reach the newest entry", uint64(g.id), previous.last, g.last)
}
