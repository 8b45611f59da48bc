package admission

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// yieldDelay is how long a server without streams is outranked before it gives up its catalog. Its own cluster may still be connecting.
const yieldDelay = 2 * time.Second

// position is where this server stands towards the cluster.
type position struct {
	// cluster is this server's catalog. Without one it is the best catalog among the connected servers, or 0.
	cluster ident.Server
	// superior is the side to which this server has given way, at its strongest; zero for none. It outlasts the sessions, or the clients
	// of a cluster that restarts would find the stray server open.
	superior    side
	outrankedAt int64 // monotonic
	givenUp     bool
	split       string // see Split
}

func (p *position) outside() bool { return p.givenUp || p.superior.catalog != 0 }

func isOutside(h *peerwire.Hello) bool { return h.Standing != nil && h.Standing.Outside }

// standing describes this server. It is zero without a replica of the catalog.
func (g *Gate) standing() peerwire.Standing {
	local := g.config.Local
	if local.CatalogID() == 0 {
		return peerwire.Standing{}
	}
	catalog := local.Catalog()
	return peerwire.Standing{
		Servers: max(len(catalog.Servers()), 1), Formed: catalog.Formed(), Streams: len(catalog.All())+local.Unclaimed() > 0, Outside: g.outside(),
	}
}

// noteVerdict learns from an introduction that a rescue has given up this server. If both halves of a cluster were rescued, neither
// believes the other.
func (g *Gate) noteVerdict(h *peerwire.Hello) {
	if h.GivenUp && h.Removed == g.config.Server && h.Catalog == g.cluster && !g.isGivenUp(h) {
		g.givenUp = true
	}
}

// locate updates the position from the sessions and the catalog.
func (g *Gate) locate() {
	local := g.config.Local
	split := ""
	if local.CatalogID() == 0 {
		g.follow()
	} else {
		g.cluster = local.CatalogID()
		g.givenUp = g.givenUp || local.Catalog().Lost(g.config.Server)
		split = g.contend()
	}
	if g.givenUp {
		split = "a rescue has given up this server, and the cluster has gone on without it: stop it, and move its data directory away to " +
			"let it join again"
	}

	if split != "" && split != g.split {
		g.config.Step.Log(event.Error, splitPrefix+split)
	}
	g.split = split
}

// follow chooses the cluster of a server that has no catalog.
func (g *Gate) follow() {
	g.superior = side{}
	if own, rival := g.sides(); own.present == 0 || rival.catalog != 0 && compare(rival, own) > 0 {
		g.cluster = rival.catalog
	}
}

// contend decides whether this server gives way to another catalog, and returns the text of Split.
func (g *Gate) contend() string {
	own, rival := g.sides()
	if g.superior.catalog != 0 && compare(own, g.superior) >= 0 {
		g.superior = side{}
	}

	gaveWay := g.superior.catalog != 0
	switch {
	case gaveWay && (rival.catalog == 0 || compare(rival, g.superior) < 0):
		return g.split
	case rival.catalog == 0 || compare(own, rival) > 0:
		return ""
	case compare(own, rival) == 0:
		return g.describe(rival) + ", and neither side is the larger: find out which has your streams, stop the servers of the other, " +
			"and move their data directories away"
	}

	if !gaveWay {
		g.outrankedAt = g.config.Step.Mono
	}
	g.superior = rival
	if g.vacant() {
		return g.describe(rival) + "; it holds no stream, and is about to join them as a new server"
	}
	return g.describe(rival) + ", perhaps because it ran alone, and takes no clients: back up its streams without the cluster block, " +
		"and move its data directory away to let it join; or, if the others are the strays, stop them and restart this server"
}

func (g *Gate) describe(rival side) string {
	var names []string
	for _, s := range g.sessions {
		if s.hello.Catalog == rival.catalog {
			names = append(names, s.hello.Name)
		}
	}
	slices.Sort(names)
	return "this server has another catalog of streams than " + strings.Join(names, ", ")
}

// vacant reports whether no stream needs this server's data, not even its vote in the catalog.
func (g *Gate) vacant() bool {
	catalog := g.config.Local.Catalog()
	self := catalog.Server(g.config.Server)
	retired := self != nil && self.Removed && !catalog.Holds(self.ID)
	own, _ := g.sides() // the local replica may lag
	return !own.standing.Streams || retired && g.config.Local.Unclaimed() == 0
}

// Yields reports whether this server should set its data aside and join the cluster that it has met, as a new server.
func (g *Gate) Yields() bool {
	if g.superior.catalog == 0 || time.Duration(g.config.Step.Mono-g.outrankedAt) < yieldDelay {
		return false
	}
	return g.vacant()
}

const splitPrefix = "JetStream is split: "

// Split explains that this server is outside the cluster that it meets, or may be, and says what to do. Otherwise it returns "".
func (g *Gate) Split() string { return g.split }

// Refusal says why this server takes no clients, or returns "".
func (g *Gate) Refusal() string {
	switch {
	case g.outside():
		return splitPrefix + g.split
	case g.config.Local.Removed():
		return "this server was removed from the JetStream cluster"
	}
	return ""
}

// alternatives returns the servers that the clients of this one should go to.
func (g *Gate) alternatives() (servers []*peerwire.Hello) {
	cluster := cmp.Or(g.superior.catalog, g.cluster)
	for _, s := range g.sessions {
		if s.hello.Catalog == cluster && !isOutside(s.hello) {
			servers = append(servers, s.hello)
		}
	}
	return servers
}
