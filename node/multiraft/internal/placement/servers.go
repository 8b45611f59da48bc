package placement

import (
	"fmt"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/transport/peerwire"
)

// admitServers invites servers without a catalog and registers those that have started a replica. Only the catalog leader does this.
func (c *Controller) admitServers() {
	if !c.env.Leads(catalog) {
		return
	}
	hello := c.env.Hello()
	c.Register(&hello)
	if c.Bootstrap.NeverClustered() {
		return // its owner may yet discard the catalog, and would strand those who have joined
	}

	for _, p := range c.peers.All() {
		known := c.env.Catalog().Server(p.ID)
		switch {
		case !p.Hello.JetStream:
		case p.Hello.Catalog == 0 && p.Hello.Unclaimed > 0 && known == nil:
			c.logForeign(p) // a server is in the catalog before it gets a stream
		case p.Hello.Catalog == 0:
			c.invite(p)
		case p.Hello.Catalog != c.Bootstrap.Founder():
			c.logForeign(p)
		case known != nil && known.Removed && !c.returns(p.Hello):
			c.announceRemoval(p, known)
		default:
			c.Register(p.Hello)
		}
	}
	c.Bootstrap.form()
}

// Register proposes to add a server to the catalog or to update its entry.
func (c *Controller) Register(h *peerwire.Hello) {
	s := serverOf(h)
	if known := c.env.Catalog().Server(s.ID); known != nil && (known.Removed || known.Same(&s)) && !c.returns(h) {
		return
	}
	if !c.env.CanChange(catalog) || c.registering[s.ID] > c.step.Mono {
		return
	}
	c.registering[s.ID] = c.step.Mono + retryNanos
	view := c.View()
	register := view.WithSizesForRepair(c.env.Catalog(), 0).Register(&s)
	c.env.Propose(&register)
}

// returns reports whether a server was replaced, and can be a member again because no other runs under its name.
func (c *Controller) returns(h *peerwire.Hello) bool {
	known, named := c.env.Catalog().Server(h.ID), c.env.Catalog().ServerNamed(h.Name)
	return known != nil && known.MayReturn() && (named == nil || !c.online(named.ID))
}

func serverOf(h *peerwire.Hello) meta.Server {
	return meta.Server{
		ID: h.ID, Replica: h.Replica, Name: h.Name, Cluster: h.Cluster, Tags: h.Tags, StoreMax: h.StoreMax, MemoryMax: h.MemoryMax,
	}
}

// invite asks a server to start a catalog replica, which deletes any damaged one there. The leader first confirms that it has a majority;
// without one, the damaged copies may be needed for manual recovery.
func (c *Controller) invite(p *peers.Peer) {
	if p.Catalog.Inviting || c.env.Hello().Leaving {
		return
	}
	p.Catalog.Inviting = true
	own := c.env.Replica(catalog)
	c.env.ConfirmLeadership(func(ok bool) {
		p.Catalog.Inviting = false
		if !ok || c.peers.Get(p.ID) != p || p.Hello.Catalog != 0 || c.env.Replica(catalog) != own || !c.env.Leads(catalog) {
			return
		}
		hello := c.env.Hello()
		c.peers.Send(p.ID, &peerwire.Frame{
			Kind:       peerwire.Join,
			Invitation: c.Bootstrap.invitation(),
			Payload:    introduction(&hello),
		})
	})
}

// logForeign logs once that a server holds the data of another catalog.
func (c *Controller) logForeign(p *peers.Peer) {
	if p.Catalog.Foreign {
		return
	}
	p.Catalog.Foreign = true
	c.step.Log(event.Error, fmt.Sprintf("Server %q belongs to another JetStream cluster; remove its data directory to let it join this one",
		p.Hello.Name))
}

// A removed or replaced server gets no more catalog entries and would keep serving stale state unnoticed. The catalog leader therefore
// notifies it in every session.

// releaseTicks is the interval at which the leader looks whether a removed server is still needed, which takes a scan of all streams.
const releaseTicks = 10

// announceRemoval tells another server that it was removed, and later that it is no longer needed.
func (c *Controller) announceRemoval(p *peers.Peer, removed *meta.Server) {
	if p.Catalog.Released || p.Catalog.ToldRemoved && c.ticks%releaseTicks != 0 {
		return
	}
	known := c.env.Catalog()
	// Under a name that is taken, it would join as the successor of a server that may only be down.
	p.Catalog.Released = !known.Holds(p.ID) && known.ServerNamed(p.Hello.Name) == nil &&
		!replica.HasMember(c.env.Replica(catalog).Members(), removed.Replica)
	if p.Catalog.ToldRemoved && !p.Catalog.Released {
		return
	}
	p.Catalog.ToldRemoved = true
	hello := c.env.Hello()
	hello.Removed = p.ID
	hello.Released = p.Catalog.Released
	c.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Join, Payload: introduction(&hello)})
	if !c.Converged(catalog) {
		c.env.Wake(catalog) // it may hold the only replica of a stream and must learn where that goes
	}
}

// Removed reports whether this server has been removed from the cluster.
func (c *Controller) Removed() bool { return c.removed }

// Released reports whether the cluster, having removed this server, needs nothing more of it.
func (c *Controller) Released() bool { return c.released }

// NoteReturned notes that this server is a member.
func (c *Controller) NoteReturned() {
	if c.removed {
		c.removed, c.released = false, false
		c.step.Log(event.Info, fmt.Sprintf("This server is a member of JetStream cluster %q again", c.config.Cluster))
	}
}

// NoteRemoved notes that this server was removed from the cluster.
func (c *Controller) NoteRemoved() {
	if c.removed || !c.config.JetStream {
		return
	}
	c.removed = true
	c.step.Log(event.Error, fmt.Sprintf("This server was removed from JetStream cluster %q, and no longer receives stream updates; "+
		"once it holds no streams, a restart sets its data aside and lets it join as a new server, unless another has its name", c.config.Cluster))
}
