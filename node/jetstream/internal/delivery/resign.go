package delivery

import (
	"slices"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// The next leader takes a recorded delivery for sent, or else has to repeat it in doubt. That can concern a whole batch: a leader that reads
// a corrupt message steps down, and all messages behind that one are still waiting.
//
// Before a leader hands a stream over, it therefore takes back the deliveries in its outboxes. It does so last, when the handover no longer
// waits for Delivers in flight, because these can fill the outbox again.
//
// A consumer with acks recalls them. Otherwise the messages would use up an attempt, or be covered by a cumulative ack. A pull consumer with
// explicit acks needs no recall, because the next leader asks its outlets (unreceived.go). A consumer without acks undoes them (undo.go).

// Resign takes back the unsent deliveries of a stream's consumers. The stream must accept no further Deliver.
//
// inFull is false if the next leader has to call RepeatPending, as it would after a failure.
func (d *Dispatcher) Resign(now int64, group ident.Group) (inFull bool) {
	d.now = now
	g := d.groups[group]
	if g == nil || d.Sending() {
		return false
	}

	for _, c := range g.consumers {
		c.windUp()
		if c.needsRecall() {
			c.out.recallAll()
		}
	}
	return !slices.ContainsFunc(g.consumers, func(c *activeConsumer) bool { return c.needsRepetition() || !c.bequeathCarriers() })
}

// needsRecall reports whether the consumer has acks, and queued messages that the next leader would take for delivered.
func (c *activeConsumer) needsRecall() bool {
	leftToOutlets := c.push == nil && c.config.AckPolicy != jsapi.AckAll
	return c.ackWait > 0 && !leftToOutlets && c.out.firstMessage() != nil
}
