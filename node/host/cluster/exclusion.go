package cluster

import (
	"fmt"

	"weir/transport/peerwire"
)

// exclusion is a configured route whose latest handshake failed because of the versions of the two servers. Connections that this server
// has accepted do not count, or any stranger could make it look unhealthy.
type exclusion struct {
	route  *route
	reason string
}

// noteExclusion records the outcome of an attempt to connect to a route.
func (m *Mesh) noteExclusion(r *route, err error) {
	if r.configured && refusedAs(err, peerwire.RefusedProtocol) {
		reason := fmt.Sprintf("this server cannot join its cluster through route %s: %v", r.Address, err)
		m.exclusion.Store(&exclusion{route: r, reason: reason})
		return
	}
	m.forgetExclusion(r)
}

// forgetExclusion drops what was recorded about a route.
func (m *Mesh) forgetExclusion(r *route) {
	if known := m.exclusion.Load(); known != nil && known.route == r {
		m.exclusion.CompareAndSwap(known, nil)
	}
}

// Excluded explains why this server is alone if its version is the cause, and returns "" otherwise. It does not take the engine lock.
func (m *Mesh) Excluded() string {
	if m == nil {
		return ""
	}
	known, sessions := m.exclusion.Load(), m.published.Load()
	if known == nil || sessions != nil && len(*sessions) > 0 {
		return ""
	}
	return known.reason
}
