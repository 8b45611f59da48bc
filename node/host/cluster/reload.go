package cluster

import (
	"errors"
	"slices"
)

// errRouteRemoved uses the text of nats-server.
var errRouteRemoved = errors.New("Route Removed")

// Reload starts dialing added routes and stops dialing removed ones. The engine lock is held; after releasing it the caller must call
// closeRemoved, which closes the sessions of removed routes.
func (m *Mesh) Reload(next *Options) (closeRemoved func()) {
	if m == nil || next == nil {
		return func() {}
	}
	var ended []*session
	was := m.options.Swap(next.withDefaults(m.options.Load().WriteDeadline))
	for _, r := range was.Routes {
		kept := m.routes[r.Address]
		if slices.Contains(next.Routes, r) || kept == nil {
			continue
		}
		m.drop(kept)
		for _, s := range m.sessions {
			if s.route == kept {
				ended = append(ended, s)
			}
		}
	}
	for _, r := range next.Routes {
		if slices.Contains(was.Routes, r) {
			continue
		}
		if learned := m.routes[r.Address]; learned != nil {
			m.drop(learned)
		}
		m.addRoute(&route{Route: r, configured: true})
	}
	close(m.changed)
	m.changed = make(chan struct{})
	return func() {
		for _, s := range ended {
			m.log.Info("Removed route " + s.route.Address)
			s.conn.Close(errRouteRemoved)
		}
	}
}

// drop stops dialing a route. The engine lock is held.
func (m *Mesh) drop(r *route) {
	r.removed = true
	delete(m.routes, r.Address)
}
