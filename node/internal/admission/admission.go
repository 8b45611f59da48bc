// Package admission binds everything between servers to the identity of their cluster, which is the founder of its catalog.
//
// A Gate sees every session before the rest of the server does. It admits the server at the other end as a peer, or keeps it as a
// stranger. Strangers exchange introductions and nothing else, so no subsystem has to ask whose frames, leaders, clocks or URLs it
// sees. A session stays what it began as: if the decision changes, the Gate closes it, and both ends start afresh.
//
// From the introductions a server also learns that it is itself outside the cluster (position.go, rank.go). Then all are strangers to it.
package admission

import (
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Local is the server's own replica of the catalog.
type Local interface {
	// Catalog is the catalog as far as it is applied here, and nil without JetStream.
	Catalog() *meta.Machine
	// CatalogID is its identity, and 0 as long as this server has no replica.
	CatalogID() ident.Server
	// Unclaimed is the number of streams on the disk that the catalog has not named yet.
	Unclaimed() int
	// Removed reports whether the cluster has removed this server.
	Removed() bool
}

// Config connects a Gate to its server.
type Config struct {
	Server ident.Server
	Step   *step.Context
	Peers  *peers.Table
	Local  Local
	// Hello returns this server's current handshake.
	Hello func() peerwire.Hello
	// Expel makes the subsystems forget a peer, as if its session had ended.
	Expel func(ident.Server)
	// TurnAway is called with the servers that clients should go to, repeatedly while there is a Gate.Refusal and once after it.
	TurnAway func(on bool, others []*peerwire.Hello)
}

// Gate decides which servers belong together. It is not safe for concurrent use.
type Gate struct {
	config   Config
	sessions []*session // in the order in which they began
	out      []event.PeerOut

	position
	reviewed localState // at the last review
	refusing bool       // as last given to Config.TurnAway
}

// session is the connection to one server.
type session struct {
	hello    *peerwire.Hello // its latest introduction
	admitted bool
	closing  bool
	told     announcement
	logged   bool
}

// announcement is the part of an introduction that a Gate is responsible for.
type announcement struct {
	catalog          ident.Server
	standing         peerwire.Standing
	removed, givenUp bool // of the receiver
}

// localState changes whenever Local has news for a Gate.
type localState struct {
	catalog   ident.Server
	applied   uint64
	unclaimed int
	removed   bool
}

// New returns a Gate without sessions.
func New(config Config) *Gate { return &Gate{config: config} }

// Up begins a session, and reports whether the server is a peer. There must be no other session with it.
func (g *Gate) Up(hello *peerwire.Hello) (admitted bool) {
	s := &session{hello: hello}
	g.sessions = append(g.sessions, s)
	g.locate()

	s.admitted = g.Admits(hello)
	g.review()
	return s.admitted
}

// Down ends the session with a server, if there is one.
func (g *Gate) Down(id ident.Server) {
	g.sessions = slices.DeleteFunc(g.sessions, func(s *session) bool { return s.hello.ID == id })
	g.review()
}

// Introduced takes a newer introduction of a server that has a session.
func (g *Gate) Introduced(hello *peerwire.Hello) {
	g.session(hello.ID).hello = hello
	g.noteVerdict(hello)
	g.review()
}

// FromStranger takes the introductions from the frames of a server that is no peer, and drops the rest.
func (g *Gate) FromStranger(id ident.Server, frames []byte) {
	s := g.session(id)
	for s != nil && len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		if err == nil && peerwire.KindOf(frame) == peerwire.Join {
			err = g.readIntroduction(id, frame)
		}
		if err != nil {
			g.config.Step.Log(event.Error, fmt.Sprintf("Closing the session with server %q: %v", s.hello.Name, err))
			g.close(s)
			return
		}
		frames = rest
	}
}

func (g *Gate) readIntroduction(from ident.Server, frame []byte) error {
	var f peerwire.Frame
	if err := peerwire.ParseVerified(frame, &f); err != nil {
		return err
	}
	hello, err := peerwire.ParseIntroduction(f.Payload, from)
	if err == nil {
		g.Introduced(hello)
	}
	return err
}

// Admits reports whether a server with this introduction would be a peer now.
func (g *Gate) Admits(h *peerwire.Hello) bool {
	return !g.outside() && !isOutside(h) && !g.isForeign(h) && !g.isGivenUp(h) && !g.isSucceeded(h)
}

// AdmitsBoth reports whether two servers would be peers at the same time.
func (g *Gate) AdmitsBoth(a, b *peerwire.Hello) bool {
	return g.Admits(a) && g.Admits(b) && g.successor(a) != b.ID && g.successor(b) != a.ID
}

// isForeign reports whether a server has another catalog. One that has none belongs to whoever invites it.
func (g *Gate) isForeign(h *peerwire.Hello) bool {
	return h.Catalog != 0 && g.cluster != 0 && h.Catalog != g.cluster
}

// isGivenUp reports whether a rescue went ahead without a server, whose logs may therefore contradict those of the cluster.
func (g *Gate) isGivenUp(h *peerwire.Hello) bool {
	catalog := g.config.Local.Catalog()
	return catalog != nil && catalog.Lost(h.ID)
}

// isSucceeded reports whether a server was removed, and the member that has its name now is connected. Any other removed server stays a
// peer, because it may have streams to hand over.
func (g *Gate) isSucceeded(h *peerwire.Hello) bool {
	return g.session(g.successor(h)) != nil
}

// successor returns the member that has the name of a removed server, or 0.
func (g *Gate) successor(h *peerwire.Hello) ident.Server {
	catalog := g.config.Local.Catalog()
	if catalog == nil {
		return 0
	}
	known, named := catalog.Server(h.ID), catalog.ServerNamed(h.Name)
	if known == nil || !known.Removed || named == nil {
		return 0
	}
	return named.ID
}

func (g *Gate) session(id ident.Server) *session {
	for _, s := range g.sessions {
		if s.hello.ID == id {
			return s
		}
	}
	return nil
}

// FollowCatalog acts on the changes of Local. It is cheap if there are none.
func (g *Gate) FollowCatalog() {
	local := g.config.Local
	if local.Catalog() == nil {
		return
	}
	now := localState{catalog: local.CatalogID(), applied: local.Catalog().Applied(), unclaimed: local.Unclaimed(), removed: local.Removed()}
	if now != g.reviewed {
		g.reviewed = now
		g.review()
	}
}

// review decides anew about this server and all sessions, and tells whom it concerns.
func (g *Gate) review() {
	g.locate()
	for _, s := range g.sessions {
		g.announce(s)
		g.logStranger(s)
		if s.admitted != g.Admits(s.hello) {
			g.close(s)
		}
	}

	if refusing := g.Refusal() != ""; refusing || g.refusing {
		g.refusing = refusing
		g.config.TurnAway(refusing, g.alternatives())
	}
}

func (g *Gate) close(s *session) {
	if s.closing {
		return
	}
	s.closing = true
	g.out = append(g.out, event.PeerOut{To: s.hello.ID, Close: true})

	if s.admitted {
		s.admitted = false
		g.config.Expel(s.hello.ID)
	}
}

// announce introduces this server again if it has news for another. That includes the start of a session, whose handshake may have
// begun before this server had a catalog.
func (g *Gate) announce(s *session) {
	news := announcement{catalog: g.config.Local.CatalogID(), standing: g.standing(), givenUp: g.isGivenUp(s.hello)}
	news.removed = news.givenUp || g.isSucceeded(s.hello)
	if news == s.told {
		return
	}
	s.told = news

	hello := g.config.Hello()
	if peerwire.CheckVersions(&hello, s.hello) != nil {
		return // a server that cannot follow the cluster version must hear nothing
	}
	hello.User, hello.Password = "", ""
	if news.removed {
		hello.Removed, hello.GivenUp = s.hello.ID, news.givenUp
		hello.RemovedAsOf = g.config.Local.Catalog().Applied()
	}
	join := &peerwire.Frame{Kind: peerwire.Join, Payload: jsapi.AppendJSON(nil, &hello)}
	if g.config.Peers.Get(s.hello.ID) != nil && g.Admits(s.hello) {
		g.config.Peers.Send(s.hello.ID, join) // behind the older introductions of this step
		return
	}
	g.out = append(g.out, event.PeerOut{To: s.hello.ID, Frames: peerwire.Append(nil, join)})
}

// logStranger says once in a session what to do about the other server, unless this one may be the stray.
func (g *Gate) logStranger(s *session) {
	if s.logged || g.split != "" {
		return
	}

	var what string
	switch {
	case g.isGivenUp(s.hello):
		what = "which a rescue gave up: stop it, and move its data directory away to let it join again"
	case g.isForeign(s.hello):
		what = "which belongs to another JetStream cluster: if it has streams, stop it and move its data directory away to let it join this one"
	case g.isSucceeded(s.hello):
		what = "whose name another server has taken: stop the one with the id " + s.hello.ID.Short()
	default:
		return
	}
	s.logged = true
	g.config.Step.Log(event.Error, fmt.Sprintf("Ignoring server %q, %s", s.hello.Name, what))
}

// FillHello adds this server's standing to a handshake.
func (g *Gate) FillHello(h *peerwire.Hello) {
	if h.Catalog != 0 {
		h.Standing = new(g.standing())
	}
}

// Flush emits this step's frames. They have to precede all others, so that no server hears from a catalog that it was not told of.
func (g *Gate) Flush(out *event.Outputs) {
	out.Peers = append(out.Peers, g.out...)
	g.out = nil
}
