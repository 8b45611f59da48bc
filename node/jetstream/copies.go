package jetstream

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/node/jetstream/internal/mirror"
	"weir/node/jetstream/internal/scheduler"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// copies connects the features that copy stored messages (mirrors, sources, schedules and dead letters) to the groups, clients and peers
// of a server: it implements mirror.Env and scheduler.Env. Copies count against the same limits as published messages.
//
// The position of a mirror or a source in its origin is not kept here, but in the replicated state of the copy: see stream.Machine.Copied
// and stream.Machine.Sourced.
type copies struct {
	*shared
	mirrors   *mirror.Copier
	scheduler *scheduler.Scheduler
}

func newCopies(s *shared) *copies {
	c := &copies{shared: s}
	c.mirrors = mirror.New(c, s.step, mirror.Config{Server: s.config.Server, Boot: s.config.Boot, Domain: s.config.Domain})
	c.scheduler = scheduler.New(c)
	return c
}

func (c *copies) group(id ident.Group) *multiraft.Group { return c.groups.Get(id) }

func (c *copies) Stream(id ident.Group) *stream.Machine {
	if g := c.group(id); g != nil {
		return g.Stream
	}
	return nil
}

func (c *copies) Term(id ident.Group) uint64 {
	if g := c.group(id); g != nil && g.Stream != nil && g.Leads() {
		return g.Replica.Term()
	}
	return 0
}

func (c *copies) Time(id ident.Group) int64 { return c.groups.Time(c.group(id)) }

func (c *copies) Incarnation(id ident.Group) uint64 {
	g := c.group(id)
	return c.incarnation(g, g.Stream.Epoch().ID)
}

func (c *copies) Predecessor(id ident.Group) (incarnation, shared uint64) {
	g := c.group(id)
	epoch := g.Stream.Epoch()
	if !epoch.Rescued {
		return 0, 0
	}
	return c.incarnation(g, epoch.Previous), epoch.Shared
}

func (c *copies) Lineage(id ident.Group) stream.Lineage {
	return c.lineage(c.group(id).Entry, stream.SeqMax)
}

func (c *copies) Entry(id ident.Group) *meta.Stream { return c.groups.Catalog().ByGroup(id) }

func (c *copies) Copiers(id ident.Group) []*meta.Stream {
	origin := c.Entry(id)
	return c.groups.Catalog().Copiers(origin.Account, origin.Name)
}

func (c *copies) HasInterest(id ident.Group, subject string) bool {
	return c.group(id).Account.HasInterest([]byte(subject))
}

func (c *copies) Origin(mirror ident.Group, name string) (group ident.Group, leader ident.Server) {
	entry := c.groups.Catalog().Stream(c.group(mirror).Entry.Account, name)
	if entry == nil {
		return 0, 0
	}
	return entry.Group, c.groups.Leader(entry.Group)
}

func (c *copies) Identity(id ident.Group, incarnation uint64) string {
	if entry := c.groups.Catalog().ByGroup(id); entry != nil {
		return identityOf(entry, incarnation)
	}
	return ""
}

func (c *copies) CatalogReadBarrier(then func(ok bool)) { c.groups.CatalogReadBarrier(then) }

func (c *copies) CanPropose(id ident.Group) bool {
	g := c.group(id)
	return g != nil && g.Leads() && c.groups.CheckWritable(g) == nil && !g.Replica.Proposals.Full()
}

func (c *copies) CanStore(id ident.Group) bool {
	g := c.group(id)
	hasRoom := c.groups.CheckPublishable(g) == nil && !g.Replica.Proposals.Full() && c.groups.CheckGrowth(g, stream.Growth{Bytes: 1}) == nil
	return hasRoom && !isHeld(g) // a held stream would give up on a dead letter for good
}

func (c *copies) Propose(id ident.Group, cmd *command.Command, done func(*effect.Effect)) {
	g := c.group(id)
	c.groups.ProposeCopy(g, cmd, done)
	c.accounts.ChargeGenerated(g)
}

func (c *copies) Attach(id ident.Group, cmd *command.Command, done func(*effect.Effect)) {
	c.group(id).Replica.Proposals.AttachNext()
	c.Propose(id, cmd, done)
}

func (c *copies) Readable(id ident.Group) bool {
	g := c.group(id)
	return g != nil && c.groups.HasSoundReplica(g)
}

func (c *copies) CanFetch(id ident.Group) bool {
	g := c.groups.Get(id)
	return g != nil && c.groups.CanFetch(g)
}

func (c *copies) Fetch(id ident.Group, seq uint64, done func(m *msgstore.Msg, err error)) {
	c.groups.Fetch(c.group(id), seq, done)
}

func (c *copies) Listen(id ident.Group, subject string, take func(m *bridge.Message)) (stop func()) {
	token := c.callbacks.Subscribe(c.group(id).Account, subject, func(m *bridge.Message) bool {
		take(m)
		return true
	})
	return func() { c.callbacks.Unsubscribe(token) }
}

func (c *copies) Publish(id ident.Group, m *bridge.Message) bool {
	m.Own = true
	return c.group(id).Account.Publish(m.Subject, *m) > 0
}

func (c *copies) Synced(id ident.Group) bool { return c.Term(id) == 0 || c.group(id).Replica.Synced() }

func (c *copies) KeepsUp(server ident.Server) bool {
	return c.peers.Get(server) == nil || c.peers.HasRoom(server)
}

func (c *copies) Heard(server ident.Server) int64 {
	if p := c.peers.Get(server); p != nil {
		return p.HeardNanos
	}
	return 0
}

func (c *copies) LeafReceivedAt(id ident.Group) int64 { return c.group(id).Account.LeafReceivedAt() }

// Send implements mirror.Env. Responses count against the peer's window; requests are small and bounded in number.
func (c *copies) Send(to ident.Server, f *peerwire.Frame) bool {
	if f.Kind == peerwire.Copies {
		p := c.peers.Get(to)
		switch {
		case p == nil:
			return true
		case len(f.Payload) > 0 && p.Blocked():
			return false
		}
		p.Count(f)
	}
	c.peers.Send(to, f)
	return true
}

// originFound resumes the mirrors and sources of a stream that was created or has a new leader.
func (c *copies) originFound(stream *meta.Stream) {
	for _, entry := range c.groups.Catalog().Copiers(stream.Account, stream.Name) {
		c.mirrors.OriginFound(entry.Group)
	}
}

// reconcileOrigins makes the sourcing consumers at the origins of a stream follow the catalog. It leaves out the origins of except, which
// may be nil.
func (c *copies) reconcileOrigins(entry, except *meta.Stream) {
	done := map[string]bool{}
	if except != nil {
		for _, source := range except.Config.Origins() {
			done[source.Name] = true
		}
	}
	for _, source := range entry.Config.Origins() {
		origin := c.groups.Catalog().Stream(entry.Account, source.Name)
		if origin != nil && !done[source.Name] {
			done[source.Name] = true
			c.mirrors.ReconcileFeeds(origin.Group)
		}
	}
}
