package jetstream

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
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
	c.mirrors = mirror.New(c, s.step, mirror.Config{Server: s.config.Server, Boot: s.config.Boot})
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

func (c *copies) Incarnation(id uint64) uint64 {
	if c.group(ident.Group(id)).Durable() {
		return id
	}
	return 1<<63 | (id<<24^c.config.Boot)&^(1<<63)
}

func (c *copies) Origin(mirror ident.Group, name string) (group ident.Group, leader ident.Server) {
	entry := c.groups.Catalog().Stream(c.group(mirror).Entry.Account, name)
	if entry == nil {
		return 0, 0
	}
	return entry.Group, c.groups.Leader(entry.Group)
}

func (c *copies) Identity(id ident.Group) string {
	if entry := c.groups.Catalog().ByGroup(id); entry != nil {
		return jsapi.Identity(entry.Created)
	}
	return ""
}

func (c *copies) Copier(id ident.Group) *jsapi.Copier {
	if entry := c.groups.Catalog().ByGroup(id); entry != nil {
		return c.copier(entry)
	}
	return nil
}

func (c *copies) copier(entry *meta.Stream) *jsapi.Copier {
	return &jsapi.Copier{Account: entry.Account, Domain: c.config.Domain, Config: entry.Config}
}

func (c *copies) Copiers(id ident.Group) (list []*jsapi.Copier) {
	if origin := c.groups.Catalog().ByGroup(id); origin != nil {
		for _, entry := range c.groups.Catalog().Copiers(origin.Account, origin.Name) {
			list = append(list, c.copier(entry))
		}
	}
	return list
}

func (c *copies) CatalogReadBarrier(then func(ok bool)) { c.groups.CatalogReadBarrier(then) }

func (c *copies) CanPropose(id ident.Group) bool {
	g := c.group(id)
	return g != nil && g.Leads() && c.groups.CheckWritable(g) == nil && !g.Replica.Proposals.Full()
}

func (c *copies) CanStore(id ident.Group) bool {
	g := c.group(id)
	return c.groups.CheckPublishable(g) == nil && !g.Replica.Proposals.Full() && c.groups.CheckStorageLimits(g, 1) == nil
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
	p := c.peers.Get(server)
	return p == nil || p.KeepsUp()
}

func (c *copies) Heard(server ident.Server) int64 {
	if p := c.peers.Get(server); p != nil {
		return p.HeardNanos
	}
	return 0
}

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

// configChanged removes the sourcing consumers that a stream no longer needs after an update. now is nil if the stream is deleted.
func (c *copies) configChanged(g *multiraft.Group, now *meta.Stream) {
	if g == nil || now != nil && now.Config == g.Entry.Config {
		return
	}
	if now == nil {
		c.mirrors.Deleted(g.ID)
	}
	copier, named := c.copier(g.Entry), make(map[string]int)
	for _, source := range g.Entry.Config.Sources {
		named[source.Name]++
	}
	for _, source := range g.Entry.Config.Origins() {
		origin := c.groups.Catalog().Stream(g.Entry.Account, source.Name)
		if origin == nil {
			continue
		}
		if at := c.groups.Get(origin.Group); at != nil && at.Stream != nil {
			c.mirrors.Abandoned(origin.Group, copier.ConsumerAmong(source, named[source.Name]))
		}
	}
}
