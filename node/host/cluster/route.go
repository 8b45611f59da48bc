package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/tcp"
)

// route is a server that is dialed whenever there is no session with it.
type route struct {
	Route
	configured bool
	// id is the server last seen at the address, or 0. removed stops the dial loop. The engine lock guards both.
	id      ident.Server
	removed bool
	// own are the resolved addresses at which the latest attempts met this server. They belong to the dial loop.
	own []string
}

// addRoute begins to dial an address. The engine lock is held.
func (m *Mesh) addRoute(r *route) {
	if m.routes[r.Address] != nil || m.context.Err() != nil {
		return
	}
	m.routes[r.Address] = r
	m.running.Add(1)
	go m.dialLoop(r)
}

// learn starts dialing a discovered server, whose id may be 0. The engine lock is held.
func (m *Mesh) learn(id ident.Server, address string) {
	own := &m.self
	if !dialable(address) || id == own.Server || address == m.address || m.routes[address] != nil {
		return
	}
	if len(m.routes)-len(m.options.Load().Routes) >= LearnedMax {
		m.logError(fmt.Sprintf("More than %d addresses of servers were discovered; further ones are not dialed", LearnedMax))
		return
	}
	m.addRoute(&route{Route: Route{Address: address}, id: id})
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

// dialLoop dials a route whenever there is no session with its server.
func (m *Mesh) dialLoop(r *route) {
	defer m.running.Done()
	defer m.forgetExclusion(r)
	wait, failures := time.Duration(0), 0
	for m.sleep(jitter(wait)) && m.awaitDisconnected(r) {
		if r.configured {
			m.probeName(r)
		}
		err := m.dial(r)
		m.noteExclusion(r, err)
		switch {
		case err == nil:
			wait, failures = RedialMin, 0
			continue
		case refusedAs(err, peerwire.RefusedSelf):
			if !r.configured {
				return
			}
			m.noteOwn(r)
		case refusedAs(err, peerwire.RefusedDuplicate):
			failures = 0 // there is or will be a session
		case len(r.own) > 0:
			r.own = nil // the name has no other server now, but a load balancer may choose another one next time
		default:
			failures++
			m.logDialError(r, failures, err)
		}
		wait = min(max(2*wait, RedialMin), RedialMax)
		if !r.configured && m.options.Load().Retries > 0 && failures >= m.options.Load().Retries {
			m.forget(r)
			return
		}
	}
}

// noteOwn records that a configured route leads to this server, which may not have been known at the start: its name did not resolve yet,
// or its address is translated.
func (m *Mesh) noteOwn(r *route) {
	m.server.Lock()
	defer m.server.Unlock()
	r.id = m.self.Server
	others := 0
	for _, other := range m.routes {
		if other.configured && other.id != m.self.Server {
			others++
		}
	}
	// The route may stand for the whole cluster, and then a server must not found a catalog alone.
	m.server.Expect(1 + max(others, 1))
}

// jitter randomizes d, so that two servers do not keep dialing each other simultaneously.
func jitter(d time.Duration) time.Duration {
	if d == 0 {
		return 0
	}
	return d/2 + rand.N(d)
}

// forget drops a discovered route until it is announced again.
func (m *Mesh) forget(r *route) {
	m.server.Lock()
	if m.routes[r.Address] == r {
		delete(m.routes, r.Address)
	}
	m.server.Unlock()
	m.log.Info("Route " + r.Address + ", discovered through another server, is no longer retried")
}

// logDialError logs the first failed attempt as an error and later ones at debug level.
func (m *Mesh) logDialError(r *route, attempt int, err error) {
	if m.context.Err() != nil {
		return
	}
	line := fmt.Sprintf("Error trying to connect to route %s (attempt %d): %v", r.Address, attempt, err)
	if attempt > 1 && refusedAs(err, peerwire.RefusedProtocol) {
		// Earlier attempts may have failed only because the other server was down, and this failure does not pass by itself.
		m.logError(fmt.Sprintf("Error trying to connect to route %s: %v", r.Address, err))
		return
	}
	if attempt == 1 {
		m.log.Error(line)
		return
	}
	m.log.Debug(line)
}

// awaitDisconnected waits until the route needs dialing. It reports false if the mesh stops or the route is removed.
func (m *Mesh) awaitDisconnected(r *route) bool {
	for {
		m.server.Lock()
		covered := r.id != 0 && (m.sessions[r.id] != nil || !r.configured && m.hasConfiguredRoute(r))
		if r.id == m.self.Server {
			covered = len(m.sessions) > 0 // until then, other servers may appear behind the same name
		}
		changed, removed := m.changed, r.removed
		m.server.Unlock()
		if removed {
			return false
		}
		if !covered {
			return m.context.Err() == nil
		}
		select {
		case <-changed:
		case <-m.context.Done():
			return false
		}
	}
}

// hasConfiguredRoute reports whether a route of the configuration leads to the same server. The engine lock is held.
func (m *Mesh) hasConfiguredRoute(r *route) bool {
	for _, other := range m.routes {
		if other.configured && other.id == r.id {
			return true
		}
	}
	return false
}

// dial connects to a route, at the first of its addresses that answers, and runs the session until it ends.
func (m *Mesh) dial(r *route) error {
	addresses, err := tcp.Resolve(m.context, lookupIP, r.Address, m.options.Load().Timeout)
	if err != nil {
		return err
	}

	for _, address := range addresses {
		err = m.dialAddress(r, address)
		if _, refused := errors.AsType[*refusal](err); err == nil || refused {
			break
		}
	}
	return err
}

// dialAddress is dial for one address.
func (m *Mesh) dialAddress(r *route, address string) error {
	conn, err := m.connect(r, address)
	if err != nil {
		return err
	}
	undo := m.closeOnStop(conn)
	defer undo()
	s, err := m.dialHandshake(conn, r)
	if err != nil {
		conn.Close(err)
		if address := conn.Address().String(); refusedAs(err, peerwire.RefusedSelf) && !slices.Contains(r.own, address) {
			r.own = append(r.own, address)
		}
		return err
	}
	r.own = nil
	m.noteExclusion(r, nil)
	m.run(s)
	return nil
}

// connect opens a connection to one address of a route, with TLS if that is configured.
func (m *Mesh) connect(r *route, address string) (conn *tcp.PeerConn, err error) {
	options := m.options.Load()
	var configured []string
	for _, other := range options.Routes {
		configured = append(configured, other.Address)
	}

	err = tcp.WithServerName(r.Address, configured, func(serverName string) (err error) {
		o := m.peerOptions(options.ClientTLS.Clone())
		o.Avoid = r.own
		if o.TLS != nil {
			o.TLS.ServerName = serverName
		}
		conn, err = tcp.DialPeer(m.context, address, o)
		return err
	})
	return conn, err
}
