package engine

import (
	"slices"

	"weir/model/subject"
	"weir/node/api"
	"weir/node/groups"
	"weir/node/route"
)

// routesBy reports whether this server routes by the given version of a stream's configuration or a later one. With a replica it routes by
// the applied configuration, otherwise by the catalog (see capture in package groups).
func (e *Engine) routesBy(r *api.Routed) bool {
	if e.groups.Catalog().Applied() < r.Index {
		return false
	}
	g := e.groups.Get(r.Group)
	return g == nil || g.Health.Stopped() || g.Stream == nil || g.Stream.ConfigVersion() >= r.Version
}

// Routed implements api.Cluster. On timeout done is not called; the caller has its own deadline.
func (b backend) Routed(r api.Routed, done func()) {
	b.e.awaits.Add(b.e.now.Mono+waitRoutedNanos, func() bool { return b.e.routesBy(&r) }, func(met bool) {
		if met {
			done()
		}
	})
}

// waitRoutedNanos is the timeout of Routed.
const waitRoutedNanos = int64(2e9)

// storeRouted stores a relayed message. If it was routed by an outdated configuration, it goes to the subject's current owner. That can
// still be this stream, if it has not applied the update yet; it is then stored directly, because routing it again would queue it behind
// itself in the relay.
func (e *Engine) storeRouted(g *groups.Group, m *route.Message) bool {
	has := func(pattern string) bool { return subject.Matches(m.Subject, pattern) }
	if slices.ContainsFunc(g.Entry.Config.Subjects, has) {
		return e.store(g, m)
	}
	m.Stream = g.ID // leaves this stream out
	taken := g.Account.RouteHome(m) > 0
	if g.Stream != nil && slices.ContainsFunc(g.Stream.Config().Subjects, has) {
		return e.store(g, m) || taken
	}
	return taken
}
