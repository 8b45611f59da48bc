package jetstream

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/node/broker/bridge"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/batch"
	"weir/node/jetstream/internal/delivery"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// This file carries out the consequences of applied entries and leadership changes. It passes each to the rooms that it concerns,
// and publishes advisories and republished messages.
//
// Every replica computes the same effects. This package ensures that only the server that proposed an entry makes them visible.

// effectsAPI is the part of the JetStream API that follows the deletion of streams.
type effectsAPI interface {
	// StreamEnded publishes the advisories for a deleted stream.
	StreamEnded(entry *meta.Stream, s api.Stream)
	// Ended calls done with the servers that have not confirmed the deletion at the given catalog index.
	Ended(entry *meta.Stream, index uint64, done func(missing []ident.Server))
}

// effectsRelay queues messages for leaders; see package forward.
type effectsRelay interface {
	// LeaderChanged releases the messages of a group, and Forget refuses them.
	LeaderChanged(group ident.Group)
	Forget(group ident.Group)
}

// effectsView collects metrics.
type effectsView interface {
	// Committed records the commit latency of an entry.
	Committed(nanos int64)
}

// EffectDispatcher implements multiraft.Observer. It keeps no state between entries. All exported fields must be set before use.
type EffectDispatcher struct {
	Step       *step.Context
	Tenants    *multiraft.Accounts
	Groups     *multiraft.Groups
	Ingest     *Ingest
	Desk       *delivery.Desk
	Copies     *Copies
	Archives   *Archives
	Advisories *api.Advisories
	Broker     bridge.Broker
	API        effectsAPI
	Relay      effectsRelay
	View       effectsView
	// Domain is the JetStream domain, or "".
	Domain string

	// terminated counts the messages that the present entry has terminated, and held are their advisories that have to wait.
	terminated int
	held       []termination
}

// Effect implements multiraft.Observer.
func (d *EffectDispatcher) Effect(g *multiraft.Group, batch *replica.Batch, f *effect.Effect) {
	switch f.Kind {
	case effect.Result:
		if batch != nil {
			d.Ingest.Answer(g, batch, f)
		}
	case effect.FlowAck, effect.FlowGap, effect.FlowError:
		if batch != nil {
			d.Ingest.AnswerFlow(g, batch, f)
		}
	case effect.StreamUpdated:
		if g.Serving() { // the end of a restore arrives as an update
			d.Desk.StreamLed(d.Step.Mono, g.ID)
		}
		d.Copies.Mirrors.Configure(g.ID)
	case effect.Republish:
		d.republish(g, batch, f)
	default:
		d.consumerEffect(g, batch != nil && !batch.Late(), f)
	}
}

// consumerEffect passes a consumer effect to the desk and publishes its advisory. Deliveries are passed on only if this process proposed them
// (ours); otherwise no request is waiting here.
func (d *EffectDispatcher) consumerEffect(g *multiraft.Group, ours bool, f *effect.Effect) {
	switch f.Kind {
	case effect.Handoff, effect.Delivered:
		if ours {
			d.Desk.Apply(d.Step.Mono, g.ID, f)
		}
	default:
		if !g.Serving() || g.Stream.Config().Restoring() {
			return
		}
		if ours {
			d.advise(g, f)
		}
		if f.Kind == effect.Wake || f.Kind == effect.ConsumerUpdated || f.Kind == effect.ConsumerDeleted {
			d.Copies.Mirrors.Stored(g.ID) // the consumer may feed a mirror or source
		}
		d.Desk.Apply(d.Step.Mono, g.ID, f)
	}
}

// Applied implements multiraft.Observer.
func (d *EffectDispatcher) Applied(g *multiraft.Group, stored, changed bool) {
	if stored {
		d.Copies.Mirrors.Stored(g.ID)
	}
	if changed {
		d.Copies.Mirrors.Changed(g.ID)
	}
	d.Ingest.RecountFast(g)
	if d.terminated = 0; d.held != nil {
		d.postponeHeld(g.Account)
	}
}

// ProposalDropped implements multiraft.Observer. Publishers get a no-responders status and can safely retry.
func (d *EffectDispatcher) ProposalDropped(g *multiraft.Group, undone *replica.Batch) {
	for i := range undone.Len() {
		if reply := undone.Reply(int32(i)); !batch.IsFast(reply) { // fast batch publishers detect gaps themselves
			g.Account.SendNoResponders(reply)
		}
	}
}

// Committed implements multiraft.Observer.
func (d *EffectDispatcher) Committed(nanos int64) { d.View.Committed(nanos) }

// NextSchedule implements multiraft.Observer.
func (d *EffectDispatcher) NextSchedule(g *multiraft.Group) int64 {
	return d.Copies.Firing.Deadline(g.ID)
}

// RunSchedules implements multiraft.Observer.
func (d *EffectDispatcher) RunSchedules(g *multiraft.Group) command.Kind {
	d.Copies.Firing.Run(g.ID)
	return d.Copies.Firing.TickKind(g.ID)
}
