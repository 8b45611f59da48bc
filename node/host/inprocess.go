package host

import (
	"errors"
	"net"

	"weir/node/auth"
	"weir/node/event"
	"weir/transport/tcp"
)

// InProcessConn connects a client in this process without a socket. It authenticates like a client on the loopback interface, but uses
// neither TLS nor the PROXY protocol. It fails once the server accepts no more clients.
func (h *Host) InProcessConn() (net.Conn, error) {
	h.mu.Lock()
	if h.Closing() {
		h.mu.Unlock()
		return nil, errors.New("the server accepts no more clients")
	}
	h.nextID++
	id := h.nextID
	c := &connection{host: h, port: auth.Standard}
	var client net.Conn
	c.Conn, client = tcp.NewPipe(id, c, h.options.WriteDeadline)
	c.SetWritePolicy(h.options.WritePolicy)
	c.limitMemory()
	h.conns[id] = c
	address := c.Address().String()
	h.tracer.Load().opened(clientName(id, address, auth.Standard), id)
	h.stepLocked(0, event.Input{Kind: event.Opened, Conn: id, Text: address, Start: event.Plain, ConnType: auth.Standard, InProcess: true, Nonce: newNonce()})
	go c.Serve()
	return client, nil
}
