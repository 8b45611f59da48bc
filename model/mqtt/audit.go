package mqtt

import (
	"maps"

	"weir/spec/assert"
)

// Audit recounts what the table derives from its queues, deliveries and retained messages. It must not be called during a command.
func (t *Table) Audit() {
	holders, inFlight := make(map[uint64]uint32, len(t.held)), map[uint64]int{}
	queued := 0
	for _, s := range t.sessions.items {
		if s != nil {
			t.auditQueue(s, holders)
			t.auditFlight(s, holders, inFlight)
			queued += s.queue.length
		}
	}
	var retainedStorage int64
	for _, r := range t.retained.items {
		if r != nil {
			holders[r.seq]++
			retainedStorage += int64(t.held[r.seq].size)
		}
	}

	assert.True(t.queued == queued, "queued == messages in queues", uint64(t.queued), uint64(queued))
	assert.True(t.retainedStorage == retainedStorage, "retained storage == that of the messages", uint64(t.retainedStorage), uint64(retainedStorage))
	counted := maps.EqualFunc(t.held, holders, func(h held, n uint32) bool { return h.holders == n })
	assert.True(counted, "holders of each message == references to it", uint64(len(t.held)), uint64(len(holders)))
	for _, page := range t.keys { // order-free: only asserts
		for _, k := range page {
			assert.True(t.isHeld(k.seq), "keys belong to a held message")
		}
	}
	for _, l := range t.lifetimes.items {
		if l != nil {
			assert.True(t.held[l.seq].life == l, "a lifetime belongs to a held message", l.seq)
			assert.True(l.inFlight == inFlight[l.seq], "a lifetime counts the deliveries of its message", l.seq)
		}
	}
}

// auditQueue adds the messages of a queue to holders.
func (t *Table) auditQueue(s *Session, holders map[uint64]uint32) {
	var last Queued
	var bytes int64
	expiring, initial := 0, 0
	for last = range s.queue.all {
		h := t.held[last.Seq]
		holders[last.Seq]++
		bytes += int64(h.size)
		initial += int(bit(last.initial))
		if h.expires() != 0 {
			expiring++
		}
	}

	assert.True(s.queue.length == 0 || last == s.queue.last, "a queue unpacks to what was pushed", last.Seq, s.queue.last.Seq)
	assert.True(s.queuedBytes == bytes, "bytes of a queue == those of its messages", uint64(s.queuedBytes), uint64(bytes))
	assert.True(s.expiring == expiring, "expiring == queued messages with a lifetime", uint64(s.expiring), uint64(expiring))
	assert.True(s.initial == initial, "initial == queued retained messages of new subscriptions", uint64(s.initial), uint64(initial))
	assert.True(s.charge.queued >= 0 && (s.backlog() > 0 || s.charge.queued == 0), "only a backlog is charged", uint64(s.charge.queued))
	if s.backlogFor != 0 && !s.ended {
		r := t.routes.byShared[s.backlogFor]
		assert.True(r != nil && r.backlog == s, "a backlog ends with its shared subscription", uint64(s.backlogFor))
	}
}

// auditFlight adds the deliveries of a session to holders and inFlight.
func (t *Table) auditFlight(s *Session, holders map[uint64]uint32, inFlight map[uint64]int) {
	var want outbox
	for i := range s.flight {
		d := &s.flight[i]
		assert.True(want.lastNumber < d.Number && d.Number <= s.lastNumber, "deliveries ascend to the last number", d.Number, s.lastNumber)
		want.lastNumber = d.Number
		if i < s.offered {
			want.count(d, 1)
		}
		if !d.Received {
			holders[d.Seq]++
			inFlight[d.Seq]++
			want.flightCharge += d.charge()
			want.flightBytes += int64(t.held[d.Seq].size)
		}
	}

	window := func(o *outbox) [5]int {
		return [...]int{o.offered, o.unacked, o.offeredBytes, o.withheld, o.withheldBytes}
	}
	assert.True(window(&s.outbox) == window(&want), "a window counts the deliveries that are offered", s.serial)
	assert.True(s.flightBytes == want.flightBytes, "bytes in flight == those of the deliveries", uint64(s.flightBytes), uint64(want.flightBytes))
	assert.True(s.flightCharge == want.flightCharge, "the charge in flight == that of the deliveries", uint64(s.flightCharge))
	assert.True(s.gateway != nil || s.offered == 0, "nothing is offered without a connection", s.serial)
}
