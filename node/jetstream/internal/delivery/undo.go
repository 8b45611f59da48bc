package delivery

import (
	"cmp"

	"weir/model/command"
	"weir/model/consumer"
)

// A consumer without acks has no redeliveries. It goes back instead, so a delivery can be undone only together with all later ones. The
// leader does that in three cases:
//
//   - A delivery has not left and will not, because its recipient has gone or the leader is about to change. Nothing comes twice then.
//   - The reader's server has given a delivery back. Nothing comes twice either, unless another reader has got a later delivery.
//   - Nobody knows whether the unconfirmed deliveries have left, because their leader has failed or their route has broken.

// undoPhase says how far the leader has got with that. The consumer delivers only in undoNone.
type undoPhase uint8

const (
	undoNone undoPhase = iota
	// undoHolding: the outbox sends nothing. It may be in the middle of a send, so the next pump empties it.
	undoHolding
	// undoProposing: the outbox takes no message, and the commands have yet to be accepted.
	undoProposing
	// undoCommitting: the commands are in the log.
	undoCommitting
)

// undo is the way of a consumer without acks back to an earlier delivery.
type undo struct {
	phase undoPhase
	// from is the consumer sequence of the first delivery that has not left, or 0 before one is known.
	from uint64
	// doubtful says that the unconfirmed deliveries before it are undone too.
	doubtful bool
	// batch is the Env.NewestBatch of the commands.
	batch uint64
}

func (u *undo) active() bool { return u.phase != undoNone }

// begin has the deliveries undone that have not left yet.
func (u *undo) begin() { u.phase = max(u.phase, undoHolding) }

// doubt has all unconfirmed deliveries undone.
func (u *undo) doubt() {
	u.phase = min(max(u.phase, undoHolding), undoProposing)
	u.doubtful = true
}

// noteReset follows a reset, which has undone all deliveries so far. What the outbox holds still has to be looked at.
func (u *undo) noteReset() { *u = undo{phase: min(u.phase, undoHolding)} }

// undoInherited repeats the deliveries that an earlier leader has left unconfirmed.
func (c *activeConsumer) undoInherited(state *consumer.State) {
	if state.NumUnconfirmed() > 0 {
		c.undo.doubt()
		c.undoDeliveries(state) // at once, so that no read of the consumer's info comes first
	}
}

// undoUnsent is outbox.release without acks. A delivery that needs no confirmation is final, and its client has to notice the gap.
func (c *activeConsumer) undoUnsent(it *item) {
	state := c.state()
	if state == nil || it.predatesReset || it.consumerSeq <= state.Confirmed() || c.undo.phase > undoHolding {
		return
	}
	c.undo.begin()
	c.undo.from = min(it.consumerSeq, cmp.Or(c.undo.from, it.consumerSeq))
	c.mark()
}

// undoReturned is TakeBack without acks. A delivery is confirmed only after a round trip, which a delivery that is given back precedes.
func (c *activeConsumer) undoReturned(state *consumer.State, back GivenBack) {
	// The consumer sequence in the ack subject does not count the messages that were passed over.
	consumerSeq, found := state.UnconfirmedAs(back.StreamSeq)
	k := &c.confirmation
	if !found || consumerSeq <= k.arrived {
		return
	}

	k.returned++
	k.returnedFrom = min(consumerSeq, cmp.Or(k.returnedFrom, consumerSeq))
	k.through = min(k.through, consumerSeq-1)
	c.undo.begin()
	c.pull.dropIfUnreachable(back)
	c.mark()
}

// includeReturned extends an undo to the deliveries that have been given back. All other deliveries that were sent must have arrived.
func (c *activeConsumer) includeReturned() {
	u, k := &c.undo, &c.confirmation
	if k.returned > 0 && k.returnedFrom+k.returned == u.from {
		u.from = k.returnedFrom
	} else if k.returned > 0 {
		u.doubtful = true // a reader has got a later delivery, so the count of its copy must be higher
	}
	k.returned, k.returnedFrom = 0, 0
}

// undoDeliveries advances the undo as far as it can, and reports whether it has ended.
func (c *activeConsumer) undoDeliveries(state *consumer.State) (done bool) {
	u := &c.undo
	if u.phase == undoHolding {
		if k := &c.confirmation; k.returned > 0 && k.inTransit() && !u.doubtful {
			return false // more may be given back, and the end of the round trip pumps again
		}
		u.from = c.firstUnsent(state)
		c.includeReturned()
		u.phase = undoProposing
		c.out.recallAll()
	}
	if u.phase == undoProposing {
		if !c.proposeUndo() {
			c.checkConfirmationIn(RetryNanos)
			return false
		}
		u.phase, u.batch = undoCommitting, c.env.NewestBatch(c.key.group)
	}
	if u.phase == undoCommitting {
		if c.env.Undecided(c.key.group, u.batch) {
			c.pull.awaitEntry()
			return false
		}
		*u = undo{}
		c.out.handed = state.Delivered().Consumer // the numbers that the client sees go on without a gap
		if c.confirmation.returned > 0 {
			u.begin() // they have come back while the deliveries behind them were being undone
			return c.undoDeliveries(state)
		}
	}
	return true
}

// proposeUndo reports whether the stream has accepted all commands. Each may be proposed again, because no Deliver comes between them.
func (c *activeConsumer) proposeUndo() bool {
	// What has arrived must not come again, and what has not left must not count against max_deliver.
	released := c.proposeConfirmation() && c.proposeByConsumerSeq(command.Release, c.undo.from)
	if !released || !c.undo.doubtful {
		return released
	}

	c.command = command.Command{Kind: command.Expedite, Consumer: c.key.id}
	if !c.env.Propose(c.key.group, &c.command) {
		return false
	}
	c.confirmation.forget()
	c.renewGiveBackToken() // what is still on its way back comes again anyway
	return true
}

// undoAgain follows a command that may not have been applied.
func (c *activeConsumer) undoAgain() {
	c.confirmation.proposed = 0
	if c.undo.phase == undoCommitting {
		c.undo.phase = undoProposing
	}
	c.checkConfirmationIn(RetryNanos)
}

// windUp prepares a consumer without acks for the end of this leader. It undoes the deliveries that have not left, and has the others confirmed
// as soon as they have arrived. The stream must accept no further Deliver.
func (c *activeConsumer) windUp() {
	if !c.needsConfirmation || c.state() == nil {
		return
	}

	c.confirmation.urgent = true
	if c.out.firstMessage() != nil || len(c.proposals) > 0 {
		c.undo.begin()
	}
	c.confirmDeliveries()
}
