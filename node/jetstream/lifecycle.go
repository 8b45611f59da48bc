package jetstream

import (
	"fmt"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// Release implements multiraft.Observer.
func (d *EffectDispatcher) Release(g *multiraft.Group) { d.Broker.Release(g.ID) }

// Elected implements multiraft.Observer. It releases the messages that were waiting for a leader.
func (d *EffectDispatcher) Elected(g *multiraft.Group) {
	if len(g.Replica.Members()) > 1 {
		d.Advisories.LeaderElected(g.ID)
		if g.Entry != nil {
			d.Step.Log(event.Info, fmt.Sprintf("JetStream cluster new stream leader for '%s > %s'", g.Entry.Account, g.Entry.Name))
		}
	}
	d.Relay.LeaderChanged(g.ID)
	if g.ID == multiraft.CatalogID {
		d.Archives.CatalogLed()
	}
}

// StreamServed implements multiraft.Observer.
func (d *EffectDispatcher) StreamServed(g *multiraft.Group) {
	if !g.Stream.Config().Restoring() {
		d.Desk.StreamLed(d.Step.Mono, g.ID)
	}
	d.Copies.Mirrors.Configure(g.ID)
}

// LeadershipLost implements multiraft.Observer.
func (d *EffectDispatcher) LeadershipLost(g *multiraft.Group, stalled bool) {
	if stalled {
		d.Advisories.QuorumLost(g.ID)
		if g.Entry != nil {
			d.Step.Log(event.Warn, fmt.Sprintf("JetStream cluster stream '%s > %s' has NO quorum, stalled", g.Entry.Account, g.Entry.Name))
		}
	}
	d.Ingest.DropAtomic(g)
	d.Broker.Resign(g.ID)
	if g.ID == multiraft.CatalogID {
		d.Archives.CatalogLost()
		return
	}
	d.Copies.Mirrors.Lost(g.ID)
	d.Desk.StreamLost(d.Step.Mono, g.ID)
}

// StreamCreated implements multiraft.Observer. It resumes the stream's mirrors and sources.
func (d *EffectDispatcher) StreamCreated(entry *meta.Stream) { d.Copies.OriginFound(entry) }

// StreamChanging implements multiraft.Observer.
func (d *EffectDispatcher) StreamChanging(g *multiraft.Group, next *meta.Stream) {
	d.Copies.ConfigChanged(g, next)
}

// ReplicaDropped implements multiraft.Observer.
func (d *EffectDispatcher) ReplicaDropped(g *multiraft.Group) { d.Ingest.RecountFast(g) }

// StreamDeleting implements multiraft.Observer.
func (d *EffectDispatcher) StreamDeleting(g *multiraft.Group) {
	id := g.ID
	if g.Leads() {
		d.API.StreamEnded(g.Entry, g.Stream)
	}
	d.Relay.Forget(id)
	d.Broker.Release(id)
	if g.Serving() {
		d.Broker.Resign(id)
	}
	d.Copies.Mirrors.Lost(id)
	if g.Replica != nil {
		d.Desk.StreamDeleted(d.Step.Mono, id)
	}
	d.Ingest.Forget(g)
}

// StreamDeleted implements multiraft.Observer. Waiting publishers get a no-responders status, but only after every replica is gone: until then another
// server could still commit and serve their messages.
func (d *EffectDispatcher) StreamDeleted(g *multiraft.Group, waiting []*replica.Batch) {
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
	d.API.Ended(g.Entry, d.Groups.Catalog().Applied(), func(missing []ident.Server) {
		if len(missing) > 0 {
			return
		}
		for _, reply := range replies {
			g.Account.SendNoResponders([]byte(reply))
		}
	})
}

// ServerRemoved implements multiraft.Observer.
func (d *EffectDispatcher) ServerRemoved(s *meta.Server) {
	d.Advisories.ServerRemoved(s.Name, s.ID.Short())
}
