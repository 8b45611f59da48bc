package tcp

import (
	"net"
	"time"

	"weir/spec/ident"
	"weir/transport/wire"
)

// NewPipe is NewConn for a client in this process, whose end it returns too. Its address is port 0 of the loopback interface.
func NewPipe(id ident.Conn, handler Handler, writeDeadline time.Duration) (*Conn, net.Conn) {
	server, client := net.Pipe()
	c := &Conn{id: id, sock: server, base: server, handler: handler, deadline: writeDeadline, protected: true, piped: true}
	c.address.Store(new(net.Addr(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})))
	c.parser = wire.NewParser(wire.Limits{ControlLineBytes: wire.DefaultControlLineBytes, PayloadBytes: wire.DefaultPayloadBytes})
	return c, client
}

// InProcess reports whether the client is in this process, and has no socket.
func (c *Conn) InProcess() bool { return c.piped }
