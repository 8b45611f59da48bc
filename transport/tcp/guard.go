package tcp

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"weir/transport/wire"
)

// Guard holds the TLS settings and the handshake rate limit of a listener. Its connections share it.
type Guard struct {
	// Config is the server's TLS configuration.
	Config *tls.Config
	// Timeout bounds the handshake, and with Optional how long a client may take to begin one.
	Timeout time.Duration
	// First expects the TLS handshake before INFO. With a Fallback, a client that stays silent for that long gets INFO first.
	First    bool
	Fallback time.Duration
	// Optional also accepts plain connections, except with First and no Fallback.
	Optional bool
	// Pins are the keys that Config enforces, or nil. They also apply to the open connections when the Guard replaces another.
	Pins *Pins
	// PerSecond bounds the handshakes per second; 0 means no limit.
	PerSecond int64

	mu     sync.Mutex
	second time.Time // start of the current rate window
	begun  int64     // handshakes in that window
}

// Handshake is the outcome of the TLS and WebSocket handshakes.
type Handshake struct {
	// State is nil for a plain or failed connection.
	State *tls.ConnectionState
	// First is set if TLS preceded INFO.
	First bool
	// Web holds the credentials from WebSocket cookies.
	Web Credentials
	// ForeignPage is the origin of a web page of another site that has opened the WebSocket to its visitor's own machine, unless the
	// listener has a rule for origins. It is "" otherwise.
	ForeignPage string
	// Deflated is set if the WebSocket compresses its messages.
	Deflated bool
	// Err is set if a handshake failed.
	Err error
}

// recordHandshake is the first byte of a TLS handshake. No operation of a client begins with it.
const recordHandshake = 0x16

// peekBytes is how much is read to detect a TLS handshake.
const peekBytes = 8

// Waits reports whether INFO is held back for the TLS handshake.
func (g *Guard) Waits() bool { return g != nil && g.First }

// admit reports whether one more handshake may begin.
func (g *Guard) admit(now time.Time) bool {
	if g.PerSecond == 0 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.second) >= time.Second {
		g.second, g.begun = now, 0
	}
	g.begun++
	return g.begun <= g.PerSecond
}

// secure negotiates TLS and notifies the handler. It returns the bytes already read from a plain client, and false if the connection has
// ended.
func (c *Conn) secure(g *Guard) (begun []byte, goesOn bool) {
	var err error
	first := g.First
	if g.First && g.Fallback > 0 {
		if begun, err = c.peek(g.Fallback); err != nil {
			c.readFailed(err)
			return nil, false
		}
		if first = len(begun) > 0; !first {
			c.handler.Greet(c.id)
		}
	}
	if g.Optional && !first {
		if begun, err = c.peek(g.Timeout); err != nil {
			c.readFailed(err)
			return nil, false
		}
		if len(begun) == 0 || begun[0] != recordHandshake {
			c.handler.Secured(c.id, Handshake{})
			return begun, true
		}
	}
	if c.proxied { // nothing has been read yet
		if begun, err = c.peek(g.Timeout); err != nil {
			c.readFailed(err)
			return nil, false
		}
	}
	if !g.admit(time.Now()) {
		c.handler.Refused(c.id, wire.FailureThrottled)
		return nil, false
	}
	return nil, c.handshakeTLS(g, begun, first, time.Now().Add(g.Timeout))
}

// peek reads the client's first bytes, which may follow the header of a proxy. It returns none after the timeout.
func (c *Conn) peek(wait time.Duration) ([]byte, error) {
	begun, err := c.readWithin(wait)
	if err != nil || !c.proxied || len(begun) == 0 {
		return begun, err
	}
	c.proxied = false
	begun, err = c.skipProxyHeader(begun)
	if err != nil || len(begun) > 0 {
		return begun, err
	}
	return c.readWithin(wait)
}

// readWithin reads up to peekBytes, or none if they do not come in time.
func (c *Conn) readWithin(wait time.Duration) ([]byte, error) {
	if err := c.sock.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return nil, err
	}
	begun := make([]byte, peekBytes)
	n, err := c.sock.Read(begun)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, err
	}
	return begun[:n], c.sock.SetReadDeadline(time.Time{})
}

// handshakeTLS performs the TLS handshake, of which begun has already been read.
func (c *Conn) handshakeTLS(g *Guard, begun []byte, first bool, deadline time.Time) bool {
	inner := c.sock
	if len(begun) > 0 {
		inner = &prefixedConn{Conn: inner, begun: begun}
	}
	sock := tls.Server(Resumable(inner), g.Config)
	limit, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if err := sock.HandshakeContext(limit); err != nil {
		if c.web != nil && errors.Is(err, context.DeadlineExceeded) {
			err = &UpgradeError{tooSlow(g.Timeout)}
		}
		c.handler.Secured(c.id, Handshake{First: first, Err: err})
		c.end(wire.TLSHandshakeFailure)
		return false
	}
	c.mu.Lock()
	// Output queued now was meant for the plain connection. A well-behaved client has already read INFO, so there is none.
	unsent := c.closing || c.writing || len(c.queue) > 0
	if c.closed || unsent && !c.held {
		c.mu.Unlock()
		c.end(wire.TLSHandshakeFailure)
		return false
	}
	c.sock, c.protected = sock, true
	c.mu.Unlock()
	state := sock.ConnectionState()
	return c.finishHandshake(Handshake{State: &state, First: first})
}

// prefixedConn replays bytes that were peeked from a socket.
type prefixedConn struct {
	net.Conn
	begun []byte
}

// Read implements net.Conn.
func (r *prefixedConn) Read(p []byte) (int, error) {
	if len(r.begun) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.begun)
	r.begun = r.begun[n:]
	return n, nil
}
