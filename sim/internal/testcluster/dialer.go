package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// dialer connects a client in virtual time.
type dialer struct {
	c      *Cluster
	client uint64
}

// Dial implements nats.CustomDialer.
func (d *dialer) Dial(_, address string) (net.Conn, error) {
	for i, s := range d.c.servers {
		if s.address() != address {
			continue
		}
		near, far := net.Pipe()
		if greeting := d.c.admit(&conn{sock: far, client: d.client, server: i}); greeting != nil {
			return &clientEnd{Conn: near, unread: greeting, rules: d.c.rules.Load()}, nil
		}
		return nil, fmt.Errorf("%s does not run", name(i))
	}
	return nil, fmt.Errorf("no server has the address %s", address)
}

// clientEnd is a client's end of a connection in virtual time.
//
// It answers the handshake itself, instantly: nats.go holds a lock during a reconnect handshake, and virtual time does not advance while
// another goroutine waits for a lock. The server sees the client later and sends its own output then.
type clientEnd struct {
	net.Conn
	rules   *rules
	mu      sync.Mutex // guards unread; never held while waiting
	unread  []byte     // answers of the handshake
	connect []byte     // what the client has written before its first PING
	greeted bool
	closed  atomic.Bool
}

var ping, pong, loginRefused = []byte("PING\r\n"), []byte("PONG\r\n"), []byte("-ERR 'Authorization Violation'\r\n")

// Read implements net.Conn.
func (e *clientEnd) Read(data []byte) (int, error) {
	e.mu.Lock()
	n := copy(data, e.unread)
	e.unread = e.unread[n:]
	e.mu.Unlock()
	if n == 0 {
		return e.Conn.Read(data)
	}
	return n, nil
}

// Write implements net.Conn. As with a socket, what is written after the server has hung up is lost without an error.
func (e *clientEnd) Write(data []byte) (int, error) {
	sent := data
	if !e.greeted && bytes.HasSuffix(data, ping) {
		sent = bytes.TrimSuffix(data, ping)
		answer := pong
		if !e.rules.admits(append(e.connect, sent...)) {
			answer = loginRefused
		}
		e.mu.Lock()
		e.greeted, e.unread = true, append(e.unread, answer...)
		e.mu.Unlock()
	} else if !e.greeted {
		e.connect = append(e.connect, data...)
	}
	if len(sent) == 0 {
		return len(data), nil
	}
	if _, err := e.Conn.Write(sent); err != nil && (e.closed.Load() || !errors.Is(err, io.ErrClosedPipe)) {
		return 0, err
	}
	return len(data), nil
}

// Close implements net.Conn.
func (e *clientEnd) Close() error {
	e.closed.Store(true)
	return e.Conn.Close()
}
