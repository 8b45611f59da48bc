package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/tcp"
)

// route is a server that is dialed whenever there is no session with it.
type route struct {
	Route
	configured bool

	// The engine lock guards these fields.
	id       ident.Server // the server last seen at the address, or 0
	name     string       // of that server, once a discovered route has had a session with it
	disowned bool         // see Mesh.disown
	removed  bool         // stops the dial loop

	// own are the resolved addresses at which the latest attempts met this server. They belong to the dial loop.
	own []string
}

// leadsTo records which server is at the address now. The engine lock is held.
func (r *route) leadsTo(id ident.Server) {
	if r.id != id {
		r.id = id
		r.name = ""
		r.disowned = false
	}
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
		if !r.configured && m.givesUp(r, failures) {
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
	m.server.Expect(1 + others)
}

// jitter randomizes d, so that two servers do not keep dialing each other simultaneously.
func jitter(d time.Duration) time.Duration {
	if d == 0 {
		return 0
	}
	return d/2 + rand.N(d)
}

// logDialError logs the first failed attempt as an error and later ones at debug level. A server that shuts down still dials, because
// it may have leaderships to hand over. But its failures are no errors, since the other servers are often stopped at the same time.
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
	if attempt == 1 && !m.server.ShuttingDown() {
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
		if !r.configured && m.sessions[r.id] == nil && m.server.HasRemoved(r.id) {
			m.forget(r, "its server has left the cluster")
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
