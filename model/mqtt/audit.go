package mqtt

import (
	"weir/model/mqtt/internal/held"
	"weir/spec/assert"
)

// Audit recounts what the table derives from its queues, deliveries and retained messages. It must not be called during a command.
func (t *Table) Audit() {
	census := held.Census{Holders: make(map[uint64]uint32, t.held.Len()), InFlight: map[uint64]int{}}
	queued := 0
	for _, box := range t.mailboxes.Items() {
		if box == nil {
			continue
		}
		box.queue.Audit(census)
		box.window.Audit(census)
		queued += box.queue.Len()

		connected := box.session != nil && box.session.gateway != nil
		assert.True(connected || len(box.window.Offered(0)) == 0, "nothing is offered without a connection", box.serial)
		if b, isBacklog := box.owner.(*backlog); isBacklog && !b.ended {
			assert.True(b.route() != nil && b.route().backlog == b, "a backlog ends with its shared subscription", uint64(b.shared))
		}
	}
	assert.True(t.queues.Len() == queued, "queued == messages in queues", uint64(t.queues.Len()), uint64(queued))

	t.retained.Audit(census)
	t.held.Audit(census)
}
