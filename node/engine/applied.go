package engine

import (
	"fmt"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/api"
	batches "weir/node/batch"
	"weir/node/event"
	"weir/node/groups"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// groupsWorld adapts the engine to groups.World. It turns applied entries and leadership changes into replies, deliveries and advisories.
type groupsWorld struct{ e *Engine }

var _ groups.World = groupsWorld{}

// Log implements groups.World.
func (w groupsWorld) Log(level event.Level, text string) { w.e.logf(level, text) }

// Hello implements groups.World.
func (w groupsWorld) Hello() peerwire.Hello { return w.e.Hello() }

// Account implements groups.World.
func (w groupsWorld) Account(name string) *groups.Account { return w.e.accountNamed[name] }

// Shared implements groups.World.
func (w groupsWorld) Shared() bool { return w.e.shared }

// WorkFor implements groups.World.
func (w groupsWorld) WorkFor(a *groups.Account) { w.e.workFor(a) }

// Release implements groups.World.
func (w groupsWorld) Release(g *groups.Group) { w.e.broker.Release(g.ID) }

// majorityNanos is the timeout of AskMajority.
const majorityNanos = int64(1e9)

// AskMajority implements groups.World.
func (w groupsWorld) AskMajority(g *groups.Group, done func(heard bool)) {
	q := &api.Question{What: api.AskMajority, Group: g.ID, WaitNanos: majorityNanos}
	backend(w).Ask(q, func(answer []byte) { done(answer != nil) })
}

// Schedule implements groups.World.
func (w groupsWorld) Schedule(g *groups.Group) int64 { return w.e.firing.Deadline(g.ID) }

// Fire implements groups.World.
func (w groupsWorld) Fire(g *groups.Group) { w.e.firing.Run(g.ID) }

// Committed implements groups.Observer.
func (w groupsWorld) Committed(nanos int64) { w.e.view.Committed(nanos) }

// Effect implements groups.Observer.
func (w groupsWorld) Effect(g *groups.Group, batch *replica.Batch, f *effect.Effect) {
	switch f.Kind {
	case effect.Result:
		if batch != nil {
			w.e.answer(g, batch, f)
		}
	case effect.FlowAck, effect.FlowGap, effect.FlowError:
		if batch != nil {
			w.e.batches.answerFlow(g, batch, f)
		}
	case effect.StreamUpdated:
		if g.Serving() { // the end of a restore arrives as an update
			w.e.desk.StreamLed(w.e.now.Mono, g.ID)
		}
		w.e.mirrors.Configure(g.ID)
	case effect.Republish:
		w.e.republish(g, batch, f)
	default:
		w.e.consumerEffect(g, batch != nil && !batch.Late(), f)
	}
}

// Applied implements groups.Observer.
func (w groupsWorld) Applied(g *groups.Group, stored, changed bool) {
	if stored {
		w.e.mirrors.Stored(g.ID)
	}
	if changed {
		w.e.mirrors.Changed(g.ID)
	}
	w.e.batches.noteFast(g)
}

// answer passes the result of a command to its callback, or sends it as a PubAck.
func (e *Engine) answer(g *groups.Group, batch *replica.Batch, result *effect.Effect) {
	origin := batch.Origin(result.Cmd)
	if origin.Done != nil {
		origin.Done(result)
		return
	}
	reply := batch.Reply(result.Cmd)
	if len(reply) == 0 || g.Stream == nil || g.Stream.Config().NoAck {
		return
	}
	if result.Err != nil {
		e.pubAckError(g, reply, result.Err)
		return
	}
	ack := jsapi.PubAck{
		Stream: g.Entry.Name, Domain: e.config.JetStream.Domain, Seq: result.Seq, Duplicate: result.Duplicate,
		Batch: result.BatchID, Count: result.Count, Val: result.Total,
	}
	e.scratch = jsapi.AppendPubAck(e.scratch[:0], ack)
	g.Account.Send(reply, nil, e.scratch)
}

// Undone implements groups.Observer. Publishers get a no-responders status and can safely retry.
func (w groupsWorld) Undone(g *groups.Group, undone *replica.Batch) {
	for i := range undone.Len() {
		if reply := undone.Reply(int32(i)); !batches.IsFast(reply) { // fast batch publishers detect gaps themselves
			w.e.sendNoResponders(g.Account, string(reply))
		}
	}
}

// Elected implements groups.Observer. It releases the messages that were waiting for a leader.
func (w groupsWorld) Elected(g *groups.Group) {
	if len(g.Replica.Members()) > 1 {
		w.e.api.Advisories.LeaderElected(g.ID)
		if g.Entry != nil {
			w.e.logf(event.Info, fmt.Sprintf("JetStream cluster new stream leader for '%s > %s'", g.Entry.Account, g.Entry.Name))
		}
	}
	w.e.relay.LeaderChanged(g.ID)
	if g.ID == groups.CatalogID {
		w.e.archives.removeUnfinished(0)
	}
}

// Serves implements groups.Observer.
func (w groupsWorld) Serves(g *groups.Group) {
	if !g.Stream.Config().Restoring() {
		w.e.desk.StreamLed(w.e.now.Mono, g.ID)
	}
	w.e.mirrors.Configure(g.ID)
}

// Lost implements groups.Observer.
func (w groupsWorld) Lost(g *groups.Group, stalled bool) {
	if stalled {
		w.e.api.Advisories.QuorumLost(g.ID)
		if g.Entry != nil {
			w.e.logf(event.Warn, fmt.Sprintf("JetStream cluster stream '%s > %s' has NO quorum, stalled", g.Entry.Account, g.Entry.Name))
		}
	}
	w.e.batches.atomic.Drop(g.ID)
	w.e.broker.Resign(g.ID)
	if g.ID == groups.CatalogID {
		w.e.archives.backups.Abandon() // the next leader removes incomplete restores
		return
	}
	w.e.mirrors.Lost(g.ID)
	w.e.desk.StreamLost(w.e.now.Mono, g.ID)
}

// Appeared implements groups.Observer. It resumes the stream's mirrors and sources.
func (w groupsWorld) Appeared(entry *meta.Stream) { w.e.originFound(entry) }

// Changes implements groups.Observer.
func (w groupsWorld) Changes(g *groups.Group, next *meta.Stream) { w.e.copyChanged(g, next) }

// GivenUp implements groups.Observer.
func (w groupsWorld) GivenUp(g *groups.Group) { w.e.batches.noteFast(g) }

// Ending implements groups.Observer.
func (w groupsWorld) Ending(g *groups.Group) {
	e, id := w.e, g.ID
	if g.Leads() {
		e.api.StreamEnded(g.Entry, g.Stream)
	}
	e.relay.Forget(id)
	e.broker.Release(id)
	if g.Serving() {
		e.broker.Resign(id)
	}
	e.mirrors.Lost(id)
	if g.Replica != nil {
		e.desk.StreamDeleted(e.now.Mono, id)
	}
	e.batches.forgetBatches(g)
}

// Ended implements groups.Observer. Waiting publishers get a no-responders status, but only after every replica is gone: until then another
// server could still commit and serve their messages.
func (w groupsWorld) Ended(g *groups.Group, waiting []*replica.Batch) {
	e := w.e
	var replies []string
	for _, b := range waiting {
		for i := range b.Len() {
			if reply := b.Reply(int32(i)); len(reply) > 0 {
				replies = append(replies, string(reply))
			}
		}
	}
	if len(replies) == 0 {
		return
	}
	e.api.Ended(g.Entry, e.groups.Catalog().Applied(), func(missing []ident.Server) {
		if len(missing) > 0 {
			return
		}
		for _, reply := range replies {
			e.sendNoResponders(g.Account, reply)
		}
	})
}

// ServerRemoved implements groups.Observer.
func (w groupsWorld) ServerRemoved(s *meta.Server) {
	w.e.api.Advisories.ServerRemoved(s.Name, s.ID.Short())
}
