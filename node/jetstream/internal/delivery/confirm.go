package delivery

import (
	"cmp"
	"math"
	"slices"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// A delivery without acks stays unconfirmed until this leader knows that it has left, and the next leader repeats the unconfirmed ones
// (model/consumer/unconfirmed.go). A message for a connection of this server has left when it is sent. A message for another server has left
// when that server has answered a round trip behind it (roundtrips.go).
//
// The confirmation is an Ack in the log. It travels with the consumer's next Deliver, so that a busy reader causes no further sync.

const (
	// confirmDelay is how long a confirmation waits for a Deliver to travel with. A crash repeats the messages that it would have confirmed.
	confirmDelay = time.Second
	// UnconfirmedMax is the number of unconfirmed deliveries at which a consumer waits for its round trip. It bounds the replicated state,
	// and what a failure repeats.
	UnconfirmedMax = 1 << 16
)

// ConfirmEnv is the part of Env that concerns the deliveries without acks.
type ConfirmEnv interface {
	// SendAndTrace is Env.Send, and also returns the sessions that carry the message. They are valid until the next call.
	SendAndTrace(group ident.Group, subject []byte, m *bridge.Message) (taken int, routes []Session)
	// Overhears reports whether a server gets a subject only for subscriptions that are wider than the reader's, such as ">".
	Overhears(group ident.Group, subject []byte, server ident.Server) bool
}

// confirmation is how far a consumer's deliveries have got on their way to being confirmed. All numbers are consumer sequences.
type confirmation struct {
	// routes are the sessions that have carried deliveries since the wait for the last round trip began.
	routes []Session
	// awaited are the sessions that have yet to answer a round trip after the moment since. The deliveries up to through have then arrived.
	awaited []Session
	since   moment
	through uint64
	// arrived is the last delivery that is known to have left, and proposed the last one for which an Ack is in the log.
	arrived, proposed uint64
	// returned counts the deliveries that have been given back and are not being undone yet, and returnedFrom is the first of them, or 0.
	// Invariant: through < returnedFrom, unless that is 0.
	returned, returnedFrom uint64
	// checkAt is when the consumer stops waiting for a Deliver, or tries again what has failed. It is 0 for never.
	checkAt int64
	// urgent says that no Deliver is expected: checkAt has passed since the last one, or the leader is about to change.
	urgent bool
}

// inTransit reports whether deliveries may still be on a route.
func (k *confirmation) inTransit() bool { return len(k.routes)+len(k.awaited) > 0 }

// sendDelivery is send for a message of the stream.
func (o *outbox) sendDelivery(to []byte) (taken int) {
	c := o.consumer
	o.message.Delivery = o.next.Delivery
	var server Session
	if o.next.returnsFrom != 0 && c.deliversInOrder() {
		server = o.env.Peer(o.next.returnsFrom).Session
	}

	if c.needsConfirmation {
		taken = o.sendUnconfirmed(to)
	} else {
		taken = o.send(c.key.group, to)
	}
	if taken > 0 && c.deliversInOrder() {
		c.inFlight.note(server, to, o.sentStream, o.trips.now())
	}
	return taken
}

// sendUnconfirmed is send for a delivery that has to be confirmed. It notes the routes that the message takes.
func (o *outbox) sendUnconfirmed(to []byte) int {
	c := o.consumer
	o.sending++
	taken, routes := o.env.SendAndTrace(c.key.group, to, &o.message)
	o.sending--
	for _, s := range routes {
		if !slices.Contains(c.confirmation.routes, s) && !o.env.Overhears(c.key.group, to, s.Server) {
			c.confirmation.routes = append(c.confirmation.routes, s)
		}
	}
	c.mark()
	return taken
}

// confirmDeliveries advances the confirmation and the undoing of a consumer without acks, and reports whether it may deliver more.
func (c *activeConsumer) confirmDeliveries() (mayDeliver bool) {
	state := c.state()
	if state == nil {
		return true
	}
	if state.NumUnconfirmed() > 0 && !c.undo.doubtful {
		c.followRoundTrips(state)
	}
	undone := c.undoDeliveries(state)

	k := &c.confirmation
	full := state.NumUnconfirmed() >= UnconfirmedMax
	switch {
	case state.NumUnconfirmed() == 0:
		k.forget()
		if undone {
			c.out.confirmSent()
		}
	case k.arrived <= k.proposed:
	case k.urgent || full || c.stopsDelivering() || c.env.RemovesConsumed(c.key.group):
		c.proposeConfirmation()
	default:
		c.checkConfirmationIn(int64(confirmDelay))
	}
	if full {
		c.pull.awaitEntry() // no Wake follows the Ack that makes room
	}
	return !c.heldUpWithoutAcks()
}

// heldUpWithoutAcks reports whether an undo, too many unconfirmed deliveries or a shutdown keep the consumer from delivering.
func (c *activeConsumer) heldUpWithoutAcks() bool {
	state := c.state()
	return state != nil && (c.undo.active() || state.NumUnconfirmed() >= UnconfirmedMax || c.stopsDelivering())
}

// forget follows the moment at which no delivery is unconfirmed. Consumer sequences may be used again afterwards.
func (k *confirmation) forget() {
	*k = confirmation{routes: k.routes[:0], awaited: k.awaited[:0], urgent: k.urgent}
}

// stopsDelivering reports whether the server is so close to its exit that it might not confirm a further delivery.
func (c *activeConsumer) stopsDelivering() bool {
	return c.needsConfirmation && c.step.Phase.Draining()
}

// followRoundTrips raises confirmation.arrived as far as the answers allow, and asks for the round trips that later deliveries need.
func (c *activeConsumer) followRoundTrips(state *consumer.State) {
	k := &c.confirmation
	if c.awaitsRoundTrips() {
		return
	}
	k.arrived = max(k.arrived, k.through)

	k.awaited, k.routes = k.routes, k.awaited
	k.since, k.through = c.trips.now(), min(c.firstUnsent(state), cmp.Or(k.returnedFrom, math.MaxUint64))-1
	if !c.awaitsRoundTrips() {
		k.arrived = max(k.arrived, k.through)
	}
}

// awaitsRoundTrips forgets the sessions that have answered, and reports whether any is left. The consumer is then pumped again. If a session
// has ended without an answer, the unconfirmed deliveries are to be repeated.
func (c *activeConsumer) awaitsRoundTrips() bool {
	k := &c.confirmation
	k.awaited = slices.DeleteFunc(k.awaited, func(s Session) bool {
		result := c.trips.ask(s, k.since)
		switch {
		case result == tripPending:
			c.awaitTrips()
		case result == tripFailed && c.env.Peer(s.Server).Session != s:
			c.undo.doubt()
		case result == tripFailed:
			// The server is only silent, and its session loses nothing. Repeats would go the same way.
			k.since = c.trips.now()
			c.checkConfirmationIn(RetryNanos)
		}
		return result == tripAnswered
	})
	return len(k.awaited) > 0
}

// firstUnsent returns the consumer sequence of the first delivery that has not been sent, which may be the next one. All effects of the
// applied entries must have been handled.
func (c *activeConsumer) firstUnsent(state *consumer.State) uint64 {
	first := state.Delivered().Consumer + 1
	queued := c.out.items[c.out.head:]
	if at := slices.IndexFunc(queued, func(it item) bool { return it.status == statusNone && !it.predatesReset }); at >= 0 {
		first = queued[at].consumerSeq
	}
	return min(first, cmp.Or(c.undo.from, first))
}

// proposeConfirmation proposes an Ack for the deliveries that have arrived since the last one, and reports false if the stream refuses it.
func (c *activeConsumer) proposeConfirmation() bool {
	k := &c.confirmation
	if k.arrived <= k.proposed {
		return true
	}
	if !c.proposeByConsumerSeq(command.Ack, k.arrived) {
		c.checkConfirmationIn(RetryNanos)
		return false
	}
	k.proposed = k.arrived
	return true
}

// confirmWithDeliver must precede the proposal of a Deliver, whose sync the confirmation then shares.
func (c *activeConsumer) confirmWithDeliver() {
	if k := &c.confirmation; c.proposeConfirmation() {
		k.checkAt, k.urgent = 0, false // the end of the Deliver pumps again
	}
}

// proposeByConsumerSeq proposes a command that names a delivery. Behind a reset, the number would name another delivery.
func (c *activeConsumer) proposeByConsumerSeq(kind command.Kind, consumerSeq uint64) (accepted bool) {
	c.command = command.Command{Kind: kind, Consumer: c.key.id, ConsumerSeq: consumerSeq}
	return c.out.resets == 0 && c.env.Propose(c.key.group, &c.command)
}

// checkConfirmationIn has the consumer pumped after a delay at the latest.
func (c *activeConsumer) checkConfirmationIn(nanos int64) {
	k := &c.confirmation
	if at := after(c.now, nanos); k.checkAt == 0 || at < k.checkAt {
		k.checkAt = at
		c.arm(at)
	}
}

// checkConfirmation acts on confirmation.checkAt.
func (c *activeConsumer) checkConfirmation() {
	if k := &c.confirmation; k.checkAt != 0 && c.now >= k.checkAt {
		k.checkAt, k.urgent = 0, true
		c.mark()
	}
}

// Confirming reports whether deliveries without acks wait for a round trip. A server that exits before its end has them repeated.
func (d *Dispatcher) Confirming() bool {
	return slices.ContainsFunc(d.awaitingTrips, func(c *activeConsumer) bool { return !c.closed && c.confirmation.inTransit() })
}
