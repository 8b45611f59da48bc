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
		assert.True(r.busy[group] || len(l.held) == 0 && !l.draining, "new messages queue behind those that wait", id)
		assert.True(l.draining || len(l.returned) == 0, "returned messages wait for a barrier", id)
		assert.True(!slices.Contains(l.overdue, l.last), "an overdue server is sent nothing", id)

		counted := queue{byConn: map[ident.Conn]int{}}
		for _, messages := range [...][]Message{l.returned, l.held} {
			for i := range messages {
				want.count(&counted, &messages[i], 1)
			}
		}
		same := l.bytes == counted.bytes && l.awaited == counted.awaited && maps.Equal(l.byConn, counted.byConn)
		assert.True(same, "a queue of the relay counts its messages", id, uint64(l.bytes), uint64(counted.bytes))
	}

	same := r.waiting == want.waiting && r.bytes == want.bytes && maps.Equal(r.accounts, want.accounts)
	assert.True(same, "the relay counts the messages of its queues", uint64(r.waiting), uint64(want.waiting))
}
