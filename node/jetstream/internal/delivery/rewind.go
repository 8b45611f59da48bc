package delivery

import (
	"slices"

	"weir/model/command"
	"weir/model/stream"
	"weir/spec/ident"
)

// A consumer without acks is past a message as soon as the delivery is recorded, so the next leader would skip whatever has not left the
// outbox. That can be a whole batch: a leader that reads a corrupt message steps down, and all messages behind that one are still waiting.
//
// Before a leader hands a stream over, it therefore recalls these deliveries, and moves the consumer back to the first of them.
//
// For a push consumer with acks the recall is enough. Without it, the messages would use up an attempt, or be covered by a cumulative ack.
// A pull consumer with acks needs neither, because the next leader asks its outlets (unreceived.go).

// RewindUnsent takes back the unsent deliveries of a stream's consumers. propose must put its command into the log, and call
// ended with any outcome. The stream must not be a mirror, which could start over before the command and so give its sequences new meanings.
func (d *Dispatcher) RewindUnsent(now int64, group ident.Group, propose func(c *command.Command, ended func())) {
	d.now = now
	g := d.groups[group]
	if g == nil || d.Sending() {
		return
	}

	for _, c := range g.consumers {
		// The handover waits for the Delivers in flight, so a consumer that keeps up still gets their messages from this leader. If they
		// were taken back, the stream's limits could remove them before the next leader delivers.
		if c.out.firstMessage() == nil {
			continue
		}

		if c.push != nil && c.ackWait > 0 {
			c.out.recallAll()
		}
		if !c.needsRewind() {
			continue
		}
		// The rewind forgets which sent messages an interest stream still keeps for the consumer.
		confirmed := c.out.confirmSent()
		if !confirmed {
			continue
		}

		c.rewinding = true
		propose(new(c.seekToUnsent().Command()), func() {
			c.rewinding = false
			c.mark()
		})
		c.out.recallAll()
	}
}

// needsRewind reports whether a change of leader would make the consumer skip its queued messages, and a rewind is safe.
func (c *activeConsumer) needsRewind() bool {
	// These clients notice a gap, or their own server moves the consumer for them.
	recovers := stream.IsLocal(c.key.id) || c.config.Ordered() || c.config.IsStoredReader() || c.config.Direct
	if !c.withoutAcks() || recovers || c.state() == nil {
		return false
	}

	// The command lists all selected messages, and is applied in one step.
	if c.state().NumSelected() > stream.LocalSelectedMax {
		return false
	}

	// The rewind must not undo a reset, or move a new consumer of the same name.
	queued := c.out.items[c.out.head:]
	changed := c.credit.barred > 0 || slices.ContainsFunc(queued, func(it item) bool { return it.predatesReset })
	return !changed
}

// seekToUnsent returns the command that undoes the deliveries in the outbox, and those of the Delivers in flight.
func (c *activeConsumer) seekToUnsent() command.SeekConsumerArgs {
	var unsent []uint64
	for _, it := range c.out.items[c.out.head:] {
		if it.status == statusNone {
			unsent = append(unsent, it.streamSeq)
		}
	}

	state := c.state()
	to := state.ProgressBefore(unsent)
	return command.SeekConsumerArgs{Name: c.name, Created: state.Created(), Final: true, Progress: to.AppendBinary(nil)}
}
