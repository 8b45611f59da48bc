package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
)

// A new cluster is founded only when the routes of all founders have led to sessions, and one name may stand for several servers. Until
// this server has a catalog, it therefore tries every address of such a name. One where nothing listens is not waited for: a server that
// starts there later tries all the addresses itself.

// Unreached returns the configured routes, and the addresses behind their names, that do not lead to a session at the moment. The engine
// lock is held.
func (m *Mesh) Unreached() (addresses []string) {
	for _, configured := range m.options.Load().Routes {
		r := m.routes[configured.Address]
		if r == nil {
			r = &route{Route: configured} // it is not dialed yet
		}
		if !m.reached(r) {
			addresses = append(addresses, r.Address)
		}
	}
	for _, r := range m.probes {
		if !m.reached(r) {
			addresses = append(addresses, r.Address)
		}
	}
	return addresses
}

// reached reports whether a route leads to this server or to one with a session. The engine lock is held.
func (m *Mesh) reached(r *route) bool {
	if r.id == m.self.Server || m.sessions[r.id] != nil || r.Address == m.address {
		return true
	}
	for _, s := range m.sessions {
		if s.hello.Address == r.Address {
			return true // that server has dialed this one
		}
	}
	return false
}

// SharedAddresses returns those of a name's addresses that may belong to different servers. One of each family is one server.
func SharedAddresses(ips []net.IP) []net.IP {
	var v4, v6 []net.IP
	for _, ip := range ips {
		switch {
		case slices.ContainsFunc(slices.Concat(v4, v6), ip.Equal):
		case ip.To4() != nil:
			v4 = append(v4, ip)
		default:
			v6 = append(v6, ip)
		}
	}
	switch {
	case len(v4) > 1:
		return v4
	case len(v6) > 1:
		return v6
	}
	return nil
}

// lookupIP resolves a name. Tests replace it.
var lookupIP = net.DefaultResolver.LookupIP

// probeName starts to dial each address of a configured route's name, if it has several and this server has no catalog yet.
func (m *Mesh) probeName(r *route) {
	host, port, err := net.SplitHostPort(r.Address)
	if err != nil || net.ParseIP(host) != nil || !m.lacksCatalog() {
		return
	}
	ctx, cancel := context.WithTimeout(m.context, m.options.Load().Timeout)
	defer cancel()
	ips, _ := lookupIP(ctx, "ip", host) // dialing the route reports the error
	m.server.Lock()
	defer m.server.Unlock()
	for _, ip := range SharedAddresses(ips) {
		probe := &route{Route: r.Route}
		probe.Address = net.JoinHostPort(ip.String(), port)
		known := slices.ContainsFunc(m.probes, func(other *route) bool { return other.Address == probe.Address })
		if !known && !m.reached(probe) && len(m.probes) < LearnedMax && m.context.Err() == nil {
			m.probes = append(m.probes, probe)
			m.running.Add(1)
			go m.runProbe(probe)
		}
	}
}

func (m *Mesh) lacksCatalog() bool {
	m.server.Lock()
	defer m.server.Unlock()
	hello := m.server.Hello()
	return hello.JetStream && hello.Catalog == 0
}

// runProbe dials an address until the server there has answered, or turns out not to run. Gossip keeps up the session that results.
func (m *Mesh) runProbe(r *route) {
	defer m.running.Done()
	for isSilent(m.dial(r)) && m.lacksCatalog() && m.sleep(RedialMin) {
	}
	m.server.Lock()
	defer m.server.Unlock()
	m.probes = slices.DeleteFunc(m.probes, func(other *route) bool { return other == r })
}

// isSilent reports whether a connection was accepted but its handshake timed out, as with a server that is paused or still starting.
func isSilent(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Op != "dial" && failed.Timeout()
}
