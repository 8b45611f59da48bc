package cluster

import (
	"errors"
	"slices"
)

// errRouteRemoved has the text that operators know.
var errRouteRemoved = errors.New("Route Removed")

// Reload begins to dial routes that are new, and dials those no more that are gone: the sessions that these have made are
// to be ended by the caller. The engine lock is held.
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

// drop has a route dialed no more. The engine lock is held.
func (m *Mesh) drop(r *route) {
	r.removed = true
	delete(m.routes, r.Address)
}
