package jetstream

import (
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/batch"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft"
	"weir/node/replica"
)

// observer carries out the consequences of applied entries and of changes of leadership: it passes each to
// the parts that it concerns, and publishes advisories and republished messages.
//
// Every replica computes the same effects. Only the server that proposed an entry makes them visible.
type observer struct {
	*shared
	api        *api.API
	ingest     *ingest
	dispatcher *delivery.Dispatcher
	locals     *locals
	copies     *copies
	backups    *backups
	forwarder  *forward.Forwarder

	// terminated counts the messages that the present entry has terminated, and held are their advisories that have to wait.
	terminated int
	held       []termination
}

func (o *observer) Effect(g *multiraft.Group, batch *replica.Batch, f *effect.Effect) {
	if f.Err != nil && g.Stream != nil && batch != nil {
		o.groups.NoteRejected(g, f.Err)
	}

	switch f.Kind {
	case effect.Result:
		if batch != nil {
			o.ingest.reportResult(g, batch, f)
		}
	case effect.FlowAck, effect.FlowGap, effect.FlowError:
		if batch != nil {
			o.ingest.sendFlowAck(g, batch, f)
		}
	case effect.StreamUpdated:
		if g.Serving() { // the end of a restore arrives as an update
			o.dispatcher.StreamLed(o.step.Mono, g.ID)
		}
		o.copies.mirrors.Configure(g.ID)
		o.copies.mirrors.ReconcileFeeds(g.ID) // the new retention policy may need none
	case effect.Republish:
		o.republish(g, batch, f)
	default:
		o.consumerEffect(g, batch != nil && !batch.Late(), f)
	}
}

// consumerEffect passes a consumer effect to delivery and publishes its advisory. Deliveries are passed on only if this process proposed them
// (ours); otherwise no request is waiting here.
func (o *observer) consumerEffect(g *multiraft.Group, ours bool, f *effect.Effect) {
	switch f.Kind {
	case effect.Handoff, effect.Delivered:
		if !ours {
			return
		}
		o.dispatcher.Apply(o.step.Mono, g.ID, f)
		if f.Kind != effect.Delivered {
			return
		}
		if c := g.Stream.Consumer(f.Consumer); c != nil && c.AtServerLimit() {
			o.step.Reached(limits.AckPending, g.Entry.Account, g.Entry.Name, c.Name())
		}
	default:
		if !g.Serving() {
			return
		}
		if g.Stream.Config().Restoring() {
			// An overdue last delivery ends before the restore does, and applications keep this advisory as its dead letter.
			if ours && f.Kind == effect.MaxDeliveries {
				o.advise(g, f)
			}
			return
		}
		if f.Kind == effect.ConsumerCreated && g.Stream.Locals().ByName(f.Name) != nil {
			return // only the record of a consumer that is served already
		}
		if ours {
			o.advise(g, f)
		}
		if f.Kind == effect.Wake || f.Kind == effect.ConsumerUpdated || f.Kind == effect.ConsumerDeleted {
			o.copies.mirrors.Stored(g.ID) // the consumer may feed a mirror or source
		}
		o.dispatcher.Apply(o.step.Mono, g.ID, f)
	}
}

func (o *observer) Applied(g *multiraft.Group, stored, changed bool) {
	if stored {
		o.copies.mirrors.Stored(g.ID)
	}
	if changed {
		o.copies.mirrors.Changed(g.ID)
	}
	if g.Stream != nil {
		o.locals.wake(g)
	}
	o.ingest.recountFast(g)
	o.terminated = 0
	if g.Stream != nil && g.Stream.TakeUnadvised() && g.Serving() {
		g.Reached(o.step, limits.TerminatedAdvisories)
	}
	if o.held != nil {
		o.postponeHeld(g.Account)
	}
}

// ProposalDropped sends the messages of a batch on to the next leader, or else tells their publishers that they are not stored. Later ones
// may have been stored then, so the answer must not be a no-responders status, after which clients repeat a message unasked.
func (o *observer) ProposalDropped(g *multiraft.Group, dropped *replica.Batch) {
	_, _, short := o.groups.LogErrors()
	for i, publish := range dropped.Dropped() {
		switch reply := dropped.Reply(i); {
		case batch.IsFast(reply): // fast batch publishers detect gaps themselves
		case short != nil:
			o.ingest.sendPubAckError(g, reply, jsapi.CodeInsufficientResources.Err())
		case publish != nil && o.forwarder.ReturnDropped(g, dropped.Origin(i).Publisher, publish, reply):
		default:
			o.ingest.sendPubAckError(g, reply, jsapi.NotStored()) // a server that has kept the message repeats it instead
		}
	}
}

func (o *observer) Closing(g *multiraft.Group, batch []byte, messages int) {
	o.dispatcher.Closing(o.step.Mono, g.ID, batch, messages)
}

func (o *observer) Committed(nanos int64) { o.monitor.Committed(nanos) }

func (o *observer) NextSchedule(g *multiraft.Group) int64 { return o.copies.scheduler.Deadline(g.ID) }

func (o *observer) RunSchedules(g *multiraft.Group) (tick command.Kind, lag time.Duration) {
	lag = o.dispatcher.BeforeTimeouts(o.step.Mono, g.ID)
	o.copies.scheduler.Run(g.ID)
	return o.copies.scheduler.TickKind(g.ID), lag
}
