package cluster

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"unicode"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Servers tell each other the addresses of all that they are connected to, so that a few routes are enough for a full mesh.
//
// Dialing an address reveals the password of the routes, and invites whoever answers into the cluster. Addresses are reused, above all
// those of pods. So a discovered address belongs to one server, and is forgotten once that server has moved, has been replaced or has been
// removed. The address of a server that is merely down is dialed until the server is back: it may have no routes of its own.

// unclaimedRetries is how often an address is dialed in vain if nothing says that a server of the cluster will come back to it.
const unclaimedRetries = 3

// learn starts dialing a discovered server, whose id may be 0. The engine lock is held.
func (m *Mesh) learn(id ident.Server, address string) {
	if !dialable(address) || id == m.self.Server || address == m.address {
		return
	}
	if known := m.routes[address]; known != nil {
		if !known.configured && id != 0 {
			known.leadsTo(id)
		}
		return
	}
	if len(m.routes)-len(m.options.Load().Routes) >= LearnedMax {
		m.logError(fmt.Sprintf("More than %d addresses of servers were discovered; further ones are not dialed", LearnedMax))
		return
	}
	m.addRoute(&route{Route: Route{Address: address}, id: id})
}

// forgetFormerAddresses drops the discovered addresses that a new session has outdated: the other addresses of its server, and those of an
// earlier server with its name. The engine lock is held.
func (m *Mesh) forgetFormerAddresses(s *session) {
	for _, r := range m.routes {
		if r.configured {
			continue
		}
		sameServer := r.id == s.hello.ID
		if sameServer {
			r.name = s.hello.Name
		}
		inUse := r == s.route || r.Address == s.hello.Address
		// A server outside the cluster may have the name of a member that is still there.
		replaced := !sameServer && r.name == s.hello.Name && m.sessions[r.id] == nil
		switch {
		case inUse:
		case sameServer:
			m.forget(r, "its server is at "+s.hello.Address)
		case replaced:
			m.forget(r, "its server has been replaced")
		}
	}
}

// disown is called when the configuration no longer names a server, which is all that an operator does to remove one without JetStream. A
// server that still runs may have been left to discovery instead, so its addresses are tried a few more times. The engine lock is held.
func (m *Mesh) disown(id ident.Server) {
	for _, r := range m.routes {
		if r.configured || r.id != id || m.hasConfiguredRoute(r) {
			continue
		}
		if s := m.sessions[id]; s == nil {
			m.forget(r, "the route to its server has been removed")
		} else {
			// The catalog says when a server is gone, but it lists only servers with JetStream, and only those have a copy of it.
			r.disowned = !s.hello.JetStream || !m.server.Hello().JetStream
		}
	}
}

// givesUp forgets a discovered address that has been dialed in vain often enough, and reports whether it did.
func (m *Mesh) givesUp(r *route, failures int) bool {
	m.server.Lock()
	defer m.server.Unlock()
	retries := m.options.Load().Retries
	exhausted := retries > 0 && failures >= retries
	unclaimed := r.id == 0 || r.disowned
	if exhausted || unclaimed && failures >= unclaimedRetries {
		m.forget(r, "no server answers there")
	}
	return r.removed
}

// forget drops a discovered route until it is announced again. The engine lock is held.
func (m *Mesh) forget(r *route, reason string) {
	if r.removed {
		return
	}
	m.drop(r)
	m.log.Info("Route " + r.Address + ", discovered through another server, is no longer retried: " + reason)
}

// dialable reports whether a discovered address is well-formed and safe to log.
func dialable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	number, wrong := strconv.ParseUint(port, 10, 16)
	return err == nil && wrong == nil && number > 0 && host != "" && len(address) <= addressBytesMax && !strings.ContainsFunc(address, unicode.IsControl)
}

// gossip introduces the server of a new session and all other connected servers to each other. The engine lock is held.
func (m *Mesh) gossip(s *session) {
	m.learn(s.hello.ID, s.hello.Address)
	m.forgetFormerAddresses(s)
	for _, address := range s.hello.Addresses {
		m.learn(0, address)
	}
	for _, other := range m.sessions {
		if other != s {
			m.introduce(other, s)
			m.introduce(s, other)
		}
	}
}

// introduce sends the address of one server to another. The engine lock is held.
func (m *Mesh) introduce(to, of *session) {
	if of.hello.Address == "" {
		return
	}
	to.conn.Queue(peerwire.Append(nil, &peerwire.Frame{
		Kind: peerwire.Known, Server: of.hello.ID, Address: []byte(of.hello.Address),
	}))
	m.touched = append(m.touched, to.conn)
}

// consumeGossip handles the Known frames and removes them in place. The engine lock is held.
func (m *Mesh) consumeGossip(frames []byte) []byte {
	found := false
	for rest := frames; len(rest) > 0 && !found; {
		frame, more, err := peerwire.Split(rest)
		if err != nil {
			break // the engine ends the session
		}
		found, rest = peerwire.KindOf(frame) == peerwire.Known, more
	}
	if !found {
		return frames
	}
	kept := frames[:0]
	for len(frames) > 0 {
		frame, more, err := peerwire.Split(frames)
		if err != nil {
			return append(kept, frames...)
		}
		var f peerwire.Frame
		if peerwire.KindOf(frame) != peerwire.Known {
			kept = append(kept, frame...)
		} else if err := peerwire.Parse(frame, &f); err == nil {
			m.learn(f.Server, string(f.Address))
		}
		frames = more
	}
	return kept
}
