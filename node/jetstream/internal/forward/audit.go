package forward

import (
	"maps"
	"slices"

	"weir/spec/assert"
	"weir/spec/ident"
)

// Audit recounts the queued messages, and asserts that none can be overtaken or forgotten.
func (r *Relay) Audit() {
	want := Relay{accounts: map[string]int{}}
	for _, group := range slices.Sorted(maps.Keys(r.queues)) {
		l, id := r.queues[group], uint64(group)
		assert.True(r.busy[group] || len(l.held)+len(l.formers) == 0 && !l.draining, "new messages queue behind those that wait", id)
		assert.True(l.draining || len(l.returned) == 0, "returned messages wait for a barrier", id)
		assert.True(l.former(l.last) == nil, "a former leader is sent nothing", id)

		want.recount(l, id)
		for _, f := range l.formers {
			want.recount(f.parked, id)
		}
	}

	same := r.waiting == want.waiting && r.bytes == want.bytes && maps.Equal(r.accounts, want.accounts)
	assert.True(same, "the relay counts the messages of its queues", uint64(r.waiting), uint64(want.waiting))
}

// recount adds the messages of another relay's queue to the counts of r, and asserts that the queue's own counts are right.
func (r *Relay) recount(l *queue, group uint64) {
	counted := queue{byConn: map[ident.Conn]int{}}
	for _, messages := range [...][]Message{l.returned, l.held} {
		for i := range messages {
			r.count(&counted, &messages[i], 1)
		}
	}

	same := l.bytes == counted.bytes && l.awaited == counted.awaited && maps.Equal(l.byConn, counted.byConn)
	assert.True(same, "a queue of the relay counts its messages", group, uint64(l.bytes), uint64(counted.bytes))
}
