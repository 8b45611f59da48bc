package cluster

import (
	"cmp"
	"errors"
	"maps"
	"slices"
)

// errRouteRemoved uses the text of nats-server.
var errRouteRemoved = errors.New("Route Removed")

// Reload applies new options: it starts dialing added routes, stops dialing removed ones, and checks the sessions again. The engine lock is
// held; after releasing it the caller must call closeRemoved, which closes the sessions that may not go on.
func (m *Mesh) Reload(next *Options) (closeRemoved func()) {
	if m == nil || next == nil {
		return func() {}
	}
	next = next.withDefaults(m.options.Load().WriteDeadline)
	was := m.options.Swap(next)
	m.address = cmp.Or(next.Advertise, reachable(next.Listen, m.listener.Addr()))
	m.replaceRoutes(was.Routes, next.Routes)
	ended := map[*session]error{}
	for _, s := range m.sessions {
		if s.route != nil && s.route.configured && s.route.removed {
			ended[s] = errRouteRemoved
		} else if err := next.recheck(s); err != nil {
			ended[s] = err
		}
	}
	close(m.changed)
	m.changed = make(chan struct{})
	return func() {
		for s, why := range ended {
			if why == errRouteRemoved {
				m.log.Info("Removed route " + s.route.Address)
			}
			s.conn.Close(why)
		}
	}
}

// replaceRoutes stops and starts the dialing of configured routes. The engine lock is held.
func (m *Mesh) replaceRoutes(was, next []Route) {
	for _, r := range was {
		dialed := m.routes[r.Address]
		if dialed == nil || slices.Contains(next, r) {
			continue
		}
		m.drop(dialed)
		onlyLoginChanges := slices.ContainsFunc(next, func(other Route) bool { return other.Address == r.Address })
		if dialed.id != 0 && !onlyLoginChanges {
			m.disown(dialed.id)
		}
	}
	for _, r := range next {
		if slices.Contains(was, r) {
			continue
		}
		if learned := m.routes[r.Address]; learned != nil {
			m.drop(learned)
		}
		m.addRoute(&route{Route: r, configured: true})
	}
}

var errReintroduced = errors.New("connecting again to announce new addresses")

// Reintroduce closes all sessions, since only a handshake tells the other servers this one's addresses. They are dialed again at once.
// Handshakes that have already told the old addresses fail. The engine lock is not held.
func (m *Mesh) Reintroduce() {
	if m == nil {
		return
	}

	m.server.Lock()
	m.reintroductions++
	sessions := slices.Collect(maps.Values(m.sessions))
	m.server.Unlock()

	for _, s := range sessions {
		s.conn.Close(errReintroduced)
	}
}

// drop stops dialing a route. The engine lock is held.
func (m *Mesh) drop(r *route) {
	r.removed = true
	delete(m.routes, r.Address)
}
