package engine

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/groups"
	"weir/node/mirror"
	"weir/node/route"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// mirrorWorld adapts the engine to mirror.World and firing.World.
type mirrorWorld struct{ e *Engine }

func (w mirrorWorld) group(id ident.Group) *groups.Group { return w.e.groups.Get(id) }

// Now implements mirror.World.
func (w mirrorWorld) Now() int64 { return w.e.now.Mono }

// Stream implements mirror.World.
func (w mirrorWorld) Stream(id ident.Group) *stream.Machine {
	if g := w.group(id); g != nil {
		return g.Stream
	}
	return nil
}

// Term implements mirror.World.
func (w mirrorWorld) Term(id ident.Group) uint64 {
	if g := w.group(id); g != nil && g.Stream != nil && g.Leads() {
		return g.Replica.Term()
	}
	return 0
}

// Time implements firing.World.
func (w mirrorWorld) Time(id ident.Group) int64 { return w.e.groups.Time(w.group(id)) }

// Incarnation implements mirror.World.
func (w mirrorWorld) Incarnation(id uint64) uint64 {
	if w.group(ident.Group(id)).Durable() {
		return id
	}
	return 1<<63 | (id<<24^w.e.config.Boot)&^(1<<63)
}

// Origin implements mirror.World.
func (w mirrorWorld) Origin(mirror ident.Group, name string) (group ident.Group, leader ident.Server) {
	entry := w.e.groups.Catalog().Stream(w.group(mirror).Entry.Account, name)
	if entry == nil {
		return 0, 0
	}
	return entry.Group, w.e.groups.Leader(entry.Group)
}

// Identity implements mirror.World.
func (w mirrorWorld) Identity(id ident.Group) string {
	if entry := w.e.groups.Catalog().ByGroup(id); entry != nil {
		return jsapi.Identity(entry.Created)
	}
	return ""
}

// Copier implements mirror.World.
func (w mirrorWorld) Copier(id ident.Group) *jsapi.Copier {
	if entry := w.e.groups.Catalog().ByGroup(id); entry != nil {
		return w.copier(entry)
	}
	return nil
}

func (w mirrorWorld) copier(entry *meta.Stream) *jsapi.Copier {
	return &jsapi.Copier{Account: entry.Account, Domain: w.e.config.JetStream.Domain, Config: entry.Config}
}

// Copiers implements mirror.World.
func (w mirrorWorld) Copiers(id ident.Group) (list []*jsapi.Copier) {
	if origin := w.e.groups.Catalog().ByGroup(id); origin != nil {
		for _, entry := range w.e.groups.Catalog().Copiers(origin.Account, origin.Name) {
			list = append(list, w.copier(entry))
		}
	}
	return list
}

// Current implements mirror.World.
func (w mirrorWorld) Current(then func(ok bool)) { w.e.groups.ReadCatalog(then) }

// Takes implements mirror.World.
func (w mirrorWorld) Takes(id ident.Group) bool {
	e, g := w.e, w.group(id)
	return g != nil && g.Leads() && e.groups.Refuses(g) == nil && !g.Replica.Proposals.Full()
}

// StoresMessages implements mirror.World.
func (w mirrorWorld) StoresMessages(id ident.Group) bool {
	e, g := w.e, w.group(id)
	return e.groups.RefusesMessages(g) == nil && !g.Replica.Proposals.Full() && e.groups.RefusesSize(g, nil, 1) == nil
}

// Propose implements mirror.World.
func (w mirrorWorld) Propose(id ident.Group, c *command.Command, done func(*effect.Effect)) {
	g := w.group(id)
	g.ProposeCopy(w.e.groups, c, done)
	w.e.meter.generated(g)
}

// CanFetch implements mirror.World.
func (w mirrorWorld) CanFetch(id ident.Group) bool {
	g := w.e.groups.Get(id)
	return g != nil && w.e.groups.CanRead(g)
}

// Fetch implements mirror.World.
func (w mirrorWorld) Fetch(id ident.Group, seq uint64, done func(m *msgstore.Msg, err error)) {
	w.e.groups.Fetch(w.group(id), seq, done)
}

// Listen implements mirror.World.
func (w mirrorWorld) Listen(id ident.Group, subject string, take func(m *mirror.Delivery)) (stop func()) {
	e := w.e
	token := e.subscribe(w.group(id).Account, subject, func(m *route.Message) bool {
		take(&mirror.Delivery{Subject: m.Subject, Reply: m.Reply, Header: m.Header, Payload: m.Payload})
		return true
	})
	return func() { e.unsubscribe(token) }
}

// Publish implements mirror.World.
func (w mirrorWorld) Publish(id ident.Group, to, reply string, payload []byte) bool {
	m := route.Message{Subject: []byte(to), Reply: []byte(reply), Payload: payload, Own: true}
	return w.group(id).Account.Publish(m.Subject, m) > 0
}

// Token implements mirror.World.
func (w mirrorWorld) Token() string { return jsapi.EventID(w.e.random.Uint64(), w.e.random.Uint64()) }

// KeepsUp implements mirror.World.
func (w mirrorWorld) KeepsUp(server ident.Server) bool {
	p := w.e.peers.Get(server)
	return p == nil || p.KeepsUp()
}

// Heard implements mirror.World.
func (w mirrorWorld) Heard(server ident.Server) int64 {
	if p := w.e.peers.Get(server); p != nil {
		return p.HeardNanos
	}
	return 0
}

// Send implements mirror.World. Responses count against the peer's window; requests are small and bounded in number.
func (w mirrorWorld) Send(to ident.Server, f *peerwire.Frame) bool {
	e := w.e
	if f.Kind == peerwire.Copies {
		p := e.peers.Get(to)
		switch {
		case p == nil:
			return true
		case len(f.Payload) > 0 && p.Blocked():
			return false
		}
		p.Count(f)
	}
	e.peers.Send(to, f)
	return true
}

// originFound resumes the mirrors and sources of a stream that was created or has a new leader.
func (e *Engine) originFound(stream *meta.Stream) {
	for _, entry := range e.groups.Catalog().Copiers(stream.Account, stream.Name) {
		e.mirrors.OriginFound(entry.Group)
	}
}

// copyChanged removes the sourcing consumers that a stream no longer needs after an update. now is nil if the stream is deleted.
func (e *Engine) copyChanged(g *groups.Group, now *meta.Stream) {
	if g == nil || now != nil && now.Config == g.Entry.Config {
		return
	}
	copier := mirrorWorld{e}.copier(g.Entry)
	for _, source := range g.Entry.Config.Origins() {
		origin, used := e.groups.Catalog().Stream(g.Entry.Account, source.Name), copier.Consumer(source)
		if origin == nil {
			continue
		}
		if at := e.groups.Get(origin.Group); at != nil && at.Stream != nil {
			e.mirrors.Abandoned(origin.Group, used)
		}
	}
}

// Mirror implements api.State.
func (b backend) Mirror(id ident.Group) *jsapi.StreamSourceInfo { return b.e.mirrors.Info(id) }

// Sources implements api.State.
func (b backend) Sources(id ident.Group) []*jsapi.StreamSourceInfo { return b.e.mirrors.Sources(id) }
