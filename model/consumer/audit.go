package consumer

import "weir/spec/assert"

// Audit recounts the pending messages, and asserts that all of them lie above the ack floor.
func (s *State) Audit() {
	p := &s.pending
	var want pendingSet
	for i := p.head; i < len(p.entries); i++ {
		e := &p.entries[i]
		if e.phase == gone {
			continue
		}
		assert.True(e.seq > s.floor.Stream, "no message at or below the ack floor is pending", s.id, e.seq, s.floor.Stream)
		assert.True(uint32(e.interrupted) <= e.deliveries, "interrupted deliveries <= deliveries", s.id, e.seq)
		want.live++
		want.hash ^= e.digest()
		if e.phase == terminated {
			want.reasons.add(e.seq, p.reasons.of(e.seq))
		}
		want.count(e, 1)
	}

	assert.True(p.live == want.live && p.redelivered == want.redelivered, "a consumer counts its pending messages", s.id)
	samePhases := p.queued == want.queued && p.reserved == want.reserved && p.failed.Len() == want.failed.Len()
	assert.True(samePhases, "a consumer counts its pending messages by phase", s.id)
	assert.True(p.reasons.hash == want.reasons.hash, "only terminated messages have reasons", s.id)
	assert.True(p.hash == want.hash, "hash of the pending set == that of its entries", s.id)
}
