// Package effects carries out the consequences of applied entries and leadership changes. It passes each to the rooms that it concerns,
// and publishes advisories and republished messages.
//
// Every replica computes the same effects. This package ensures that only the server that proposed an entry makes them visible.
package effects

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/node/api"
	"weir/node/api/advisory"
	"weir/node/archives"
	"weir/node/batch"
	"weir/node/copies"
	"weir/node/delivery"
	"weir/node/groups"
	"weir/node/ingest"
	"weir/node/replica"
	"weir/node/seam"
	"weir/node/step"
	"weir/node/tenants"
	"weir/spec/ident"
)

// API is the part of the JetStream API that follows the deletion of streams.
type API interface {
	// StreamEnded publishes the advisories for a deleted stream.
	StreamEnded(entry *meta.Stream, s api.Stream)
	// Ended calls done with the servers that have not confirmed the deletion at the given catalog index.
	Ended(entry *meta.Stream, index uint64, done func(missing []ident.Server))
}

// Relay queues messages for leaders; see package relay.
type Relay interface {
	// LeaderChanged releases the messages of a group, and Forget refuses them.
	LeaderChanged(group ident.Group)
	Forget(group ident.Group)
}

// View collects metrics.
type View interface {
	// Committed records the commit latency of an entry.
	Committed(nanos int64)
}

// Dispatcher implements groups.Observer. It keeps no state between entries. All exported fields must be set before use.
type Dispatcher struct {
	Step       *step.Context
	Tenants    *tenants.Table
	Groups     *groups.Groups
	Ingest     *ingest.Ingest
	Desk       *delivery.Desk
	Copies     *copies.World
	Archives   *archives.Archives
	Advisories *advisory.Publisher
	Broker     seam.Broker
	API        API
	Relay      Relay
	View       View
	// Domain is the JetStream domain, or "".
	Domain string

	// terminated counts the messages that the present entry has terminated, and held are their advisories that have to wait.
	terminated int
	held       []termination
}

// Effect implements groups.Observer.
func (d *Dispatcher) Effect(g *groups.Group, batch *replica.Batch, f *effect.Effect) {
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
func (d *Dispatcher) consumerEffect(g *groups.Group, ours bool, f *effect.Effect) {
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

// Applied implements groups.Observer.
func (d *Dispatcher) Applied(g *groups.Group, stored, changed bool) {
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

// Undone implements groups.Observer. Publishers get a no-responders status and can safely retry.
func (d *Dispatcher) Undone(g *groups.Group, undone *replica.Batch) {
	for i := range undone.Len() {
		if reply := undone.Reply(int32(i)); !batch.IsFast(reply) { // fast batch publishers detect gaps themselves
			g.Account.SendNoResponders(reply)
		}
	}
}

// Committed implements groups.Observer.
func (d *Dispatcher) Committed(nanos int64) { d.View.Committed(nanos) }

// Schedule implements groups.Observer.
func (d *Dispatcher) Schedule(g *groups.Group) int64 { return d.Copies.Firing.Deadline(g.ID) }

// Fire implements groups.Observer.
func (d *Dispatcher) Fire(g *groups.Group) command.Kind {
	d.Copies.Firing.Run(g.ID)
	return d.Copies.Firing.TickKind(g.ID)
}
