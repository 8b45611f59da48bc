package network

import "slices"

// knows reports whether one of two servers, a below b, has the address of the other: from its routes, or from a third that has a session
// with both. Addresses are never forgotten, so partial routes matter only to the founding.
func (m *Mesh) knows(a, b int) bool {
	routes, known := m.config.Routes, &m.known[m.at(a, b)]
	*known = *known || b >= len(routes) || slices.Contains(routes[a], b) || slices.Contains(routes[b], a)
	for third := 0; !*known && third < m.config.Nodes; third++ {
		*known = m.Connected(a, third) && m.Connected(b, third)
	}
	return *known
}

// Unreached returns the servers in the routes of one with which it has no session.
func (m *Mesh) Unreached(node int) []int {
	return slices.DeleteFunc(slices.Clone(m.config.Routes[node]), func(peer int) bool { return m.current[m.at(node, peer)] != 0 })
}
