package tcp

import (
	"net"
	"time"

	"weir/transport/wire"
)

// UseLeafProtocol makes the connection parse the leaf node protocol. It must be called before Serve.
func (c *Conn) UseLeafProtocol() {
	c.leaf.Store(true)
	c.parser = wire.NewLeafParser(wire.Limits{ControlLineBytes: wire.DefaultControlLineBytes, PayloadBytes: wire.DefaultPayloadBytes})
}

// Leaf reports whether the other side is a leaf node or a hub.
func (c *Conn) Leaf() bool { return c.leaf.Load() }

// Adopt continues a dialed connection on sock, which is the socket itself or a layer on top of it. unread holds bytes that were read from
// sock but not parsed. It must be called before Serve.
func (c *Conn) Adopt(sock net.Conn, unread []byte) {
	if sock != c.sock {
		c.sock, c.protected = sock, true
	}
	c.begun = unread
}

// SetWriteTimeout replaces the write deadline given to NewConn.
func (c *Conn) SetWriteTimeout(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = d
}
