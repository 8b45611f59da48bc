package admission

import (
	"cmp"
	"slices"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

// side is the connected servers that have one catalog.
type side struct {
	catalog ident.Server
	present int
	// standing combines what they say, since a replica that has just joined knows nothing yet. partial is set if any is of a release
	// that says nothing, and may know more than the others.
	standing peerwire.Standing
	partial  bool
}

func (s *side) add(standing *peerwire.Standing) {
	s.present++
	if standing == nil {
		s.partial = true
		return
	}
	s.standing.Servers = max(s.standing.Servers, standing.Servers)
	s.standing.Formed = s.standing.Formed || standing.Formed
	s.standing.Streams = s.standing.Streams || standing.Streams
}

// inUse reports whether anybody may rely on the catalog: it has streams, or is a complete cluster of several servers.
func (s *side) inUse() bool {
	return s.partial || s.standing.Streams || s.standing.Formed && s.standing.Servers > 1
}

// compare is positive if a has the better claim to be the cluster, and 0 if only an operator can tell. Servers that see each other come
// to the same result.
func compare(a, b side) int {
	if c := cmp.Or(compareBools(a.inUse(), b.inUse()), cmp.Compare(a.present, b.present)); c != 0 || a.partial || b.partial {
		return c
	}

	c := cmp.Or(
		cmp.Compare(a.standing.Servers, b.standing.Servers),
		compareBools(a.standing.Formed, b.standing.Formed),
		compareBools(a.standing.Streams, b.standing.Streams),
	)
	if c == 0 && !a.standing.Streams {
		return cmp.Compare(b.catalog, a.catalog) // neither has anything to lose
	}
	return c
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// sides returns the side of this server's cluster, and the best other one. The catalog of that is 0 if there is none.
func (g *Gate) sides() (own, rival side) {
	own.catalog = g.cluster
	holdsCatalog := g.config.Local.CatalogID() != 0
	if holdsCatalog {
		own.add(new(g.standing()))
	}

	var others []side
	for _, s := range g.sessions {
		h := s.hello
		// Servers that have given way count only for each other, so that they come back once enough of them have met.
		counts := !isOutside(h) || holdsCatalog && h.Catalog == own.catalog
		if h.Catalog == 0 || !counts || g.isGivenUp(h) {
			continue
		}
		if h.Catalog == own.catalog {
			own.add(h.Standing)
			continue
		}

		at := slices.IndexFunc(others, func(o side) bool { return o.catalog == h.Catalog })
		if at < 0 {
			at, others = len(others), append(others, side{catalog: h.Catalog})
		}
		others[at].add(h.Standing)
	}

	if len(others) > 0 {
		rival = slices.MaxFunc(others, compare)
	}
	return own, rival
}
