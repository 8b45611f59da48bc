package jetstream

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/mirror"
	"weir/node/jetstream/internal/scheduler"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// This file connects the features that copy stored messages (mirrors, sources, schedules and dead letters) to the groups, clients
// and peers of a server. Copies count against the same limits as published messages.

// CopiesDeps are the dependencies of a World.
type CopiesDeps struct {
	Step      *step.Context
	Tenants   *multiraft.Accounts
	Groups    *multiraft.Groups
	Peers     *peers.Table
	Callbacks *bridge.Callbacks
	// Server and Boot identify the server and this run of its process. Domain is the JetStream domain, or "".
	Server ident.Server
	Boot   uint64
	Domain string
}

// Copies implements mirror.World and scheduler.World, and holds the two rooms that run on it.
type Copies struct {
	CopiesDeps
	Mirrors *mirror.Copier
	Firing  *scheduler.Runner
}

// NewCopies returns a World in which nothing is being copied.
func NewCopies(parts CopiesDeps) *Copies {
	w := &Copies{CopiesDeps: parts}
	w.Mirrors, w.Firing = mirror.New(w, mirror.Config{Server: parts.Server, Boot: parts.Boot}), scheduler.New(w)
	return w
}

func (w *Copies) group(id ident.Group) *multiraft.Group { return w.Groups.Get(id) }

// Now implements mirror.World.
func (w *Copies) Now() int64 { return w.Step.Mono }

// Stream implements mirror.World.
func (w *Copies) Stream(id ident.Group) *stream.Machine {
	if g := w.group(id); g != nil {
		return g.Stream
	}
	return nil
}

// Term implements mirror.World.
func (w *Copies) Term(id ident.Group) uint64 {
	if g := w.group(id); g != nil && g.Stream != nil && g.Leads() {
		return g.Replica.Term()
	}
	return 0
}

// Time implements scheduler.World.
func (w *Copies) Time(id ident.Group) int64 { return w.Groups.Time(w.group(id)) }

// Incarnation implements mirror.World.
func (w *Copies) Incarnation(id uint64) uint64 {
	if w.group(ident.Group(id)).Durable() {
		return id
	}
	return 1<<63 | (id<<24^w.Boot)&^(1<<63)
}

// Origin implements mirror.World.
func (w *Copies) Origin(mirror ident.Group, name string) (group ident.Group, leader ident.Server) {
	entry := w.Groups.Catalog().Stream(w.group(mirror).Entry.Account, name)
	if entry == nil {
		return 0, 0
	}
	return entry.Group, w.Groups.Leader(entry.Group)
}

// Identity implements mirror.World.
func (w *Copies) Identity(id ident.Group) string {
	if entry := w.Groups.Catalog().ByGroup(id); entry != nil {
		return jsapi.Identity(entry.Created)
	}
	return ""
}

// Copier implements mirror.World.
func (w *Copies) Copier(id ident.Group) *jsapi.Copier {
	if entry := w.Groups.Catalog().ByGroup(id); entry != nil {
		return w.copier(entry)
	}
	return nil
}

func (w *Copies) copier(entry *meta.Stream) *jsapi.Copier {
	return &jsapi.Copier{Account: entry.Account, Domain: w.Domain, Config: entry.Config}
}

// Copiers implements mirror.World.
func (w *Copies) Copiers(id ident.Group) (list []*jsapi.Copier) {
	if origin := w.Groups.Catalog().ByGroup(id); origin != nil {
		for _, entry := range w.Groups.Catalog().Copiers(origin.Account, origin.Name) {
			list = append(list, w.copier(entry))
		}
	}
	return list
}

// Current implements mirror.World.
func (w *Copies) Current(then func(ok bool)) { w.Groups.CatalogReadBarrier(then) }

// Takes implements mirror.World.
func (w *Copies) Takes(id ident.Group) bool {
	g := w.group(id)
	return g != nil && g.Leads() && w.Groups.CheckWritable(g) == nil && !g.Replica.Proposals.Full()
}

// StoresMessages implements mirror.World.
func (w *Copies) StoresMessages(id ident.Group) bool {
	g := w.group(id)
	return w.Groups.CheckPublishable(g) == nil && !g.Replica.Proposals.Full() && w.Groups.CheckStorageLimits(g, 1) == nil
}

// Propose implements mirror.World.
func (w *Copies) Propose(id ident.Group, c *command.Command, done func(*effect.Effect)) {
	g := w.group(id)
	w.Groups.ProposeCopy(g, c, done)
	w.Tenants.ChargeGenerated(g)
}

// Attach implements scheduler.World.
func (w *Copies) Attach(id ident.Group, c *command.Command, done func(*effect.Effect)) {
	w.group(id).Replica.Proposals.AttachNext()
	w.Propose(id, c, done)
}

// CanFetch implements mirror.World.
func (w *Copies) CanFetch(id ident.Group) bool {
	g := w.Groups.Get(id)
	return g != nil && w.Groups.CanFetch(g)
}

// Fetch implements mirror.World.
func (w *Copies) Fetch(id ident.Group, seq uint64, done func(m *msgstore.Msg, err error)) {
	w.Groups.Fetch(w.group(id), seq, done)
}

// Listen implements mirror.World.
func (w *Copies) Listen(id ident.Group, subject string, take func(m *mirror.Delivery)) (stop func()) {
	token := w.Callbacks.Subscribe(w.group(id).Account, subject, func(m *bridge.Message) bool {
		take(&mirror.Delivery{Subject: m.Subject, Reply: m.Reply, Header: m.Header, Payload: m.Payload})
		return true
	})
	return func() { w.Callbacks.Unsubscribe(token) }
}

// Publish implements mirror.World.
func (w *Copies) Publish(id ident.Group, d *mirror.Delivery) bool {
	m := bridge.Message{Subject: d.Subject, Reply: d.Reply, Header: d.Header, Payload: d.Payload, Own: true}
	return w.group(id).Account.Publish(m.Subject, m) > 0
}

// Token implements mirror.World.
func (w *Copies) Token() string { return jsapi.EventID(w.Step.Random.Uint64(), w.Step.Random.Uint64()) }

// Synced implements mirror.World.
func (w *Copies) Synced(id ident.Group) bool { return w.Term(id) == 0 || w.group(id).Replica.Synced() }

// KeepsUp implements mirror.World.
func (w *Copies) KeepsUp(server ident.Server) bool {
	p := w.Peers.Get(server)
	return p == nil || p.KeepsUp()
}

// Heard implements mirror.World.
func (w *Copies) Heard(server ident.Server) int64 {
	if p := w.Peers.Get(server); p != nil {
		return p.HeardNanos
	}
	return 0
}

// Send implements mirror.World. Responses count against the peer's window; requests are small and bounded in number.
func (w *Copies) Send(to ident.Server, f *peerwire.Frame) bool {
	if f.Kind == peerwire.Copies {
		p := w.Peers.Get(to)
		switch {
		case p == nil:
			return true
		case len(f.Payload) > 0 && p.Blocked():
			return false
		}
		p.Count(f)
	}
	w.Peers.Send(to, f)
	return true
}

// OriginFound resumes the mirrors and sources of a stream that was created or has a new leader.
func (w *Copies) OriginFound(stream *meta.Stream) {
	for _, entry := range w.Groups.Catalog().Copiers(stream.Account, stream.Name) {
		w.Mirrors.OriginFound(entry.Group)
	}
}

// ConfigChanged removes the sourcing consumers that a stream no longer needs after an update. now is nil if the stream is deleted.
func (w *Copies) ConfigChanged(g *multiraft.Group, now *meta.Stream) {
	if g == nil || now != nil && now.Config == g.Entry.Config {
		return
	}
	if now == nil {
		w.Mirrors.Deleted(g.ID)
	}
	copier, named := w.copier(g.Entry), make(map[string]int)
	for _, source := range g.Entry.Config.Sources {
		named[source.Name]++
	}
	for _, source := range g.Entry.Config.Origins() {
		origin := w.Groups.Catalog().Stream(g.Entry.Account, source.Name)
		if origin == nil {
			continue
		}
		if at := w.Groups.Get(origin.Group); at != nil && at.Stream != nil {
			w.Mirrors.Abandoned(origin.Group, copier.ConsumerAmong(source, named[source.Name]))
		}
	}
}
