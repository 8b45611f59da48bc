package host

import (
	"errors"
	"fmt"
	"net"

	"weir/node/auth"
	"weir/node/event"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// Web configures the WebSocket port.
type Web struct {
	// Listen is the address, "host:port"; port 0 takes any free one.
	Listen string
	// Guard holds the TLS settings, with First set, or nil.
	Guard *tcp.Guard
	// Sockets configures the HTTP upgrade.
	Sockets *tcp.WebSockets
	// NoAdvertise keeps the address from other servers.
	NoAdvertise bool
}

// openWeb opens the WebSocket port, if there is one.
func (h *Host) openWeb() error {
	w := h.options.Web
	if w == nil {
		return nil
	}
	var err error
	if h.web, err = tcp.Listen(w.Listen, tcp.DescriptorReserve()); err != nil {
		return fmt.Errorf("listen for websocket clients on %s: %w", w.Listen, err)
	}
	c := &h.options.Node.Engine
	c.WebSockets.Port = h.web.Addr().(*net.TCPAddr).Port
	if len(c.Cluster.WebURLs) == 0 && !w.NoAdvertise {
		c.Cluster.WebURLs = clientURLs(w.Listen, c.WebSockets.Port)
	}
	return nil
}

// closeWeb closes the WebSocket port.
func (h *Host) closeWeb() error {
	if h.web == nil {
		return nil
	}
	return h.web.Close()
}

// WebAddr returns the address of the WebSocket port, or nil.
func (h *Host) WebAddr() net.Addr {
	if h.web == nil {
		return nil
	}
	return h.web.Addr()
}

// runAll dials the remotes and accepts on all listeners until one fails or the server stops.
func (h *Host) runAll() error {
	h.remotes.Update(h.leafs.Load().Remotes)
	others := 0
	ended := make(chan error, 3)
	for way, listener := range map[auth.ConnType]net.Listener{auth.WebSocket: h.web, auth.LeafNode: h.leafNodes, auth.MQTT: h.mqtt} {
		if listener != nil {
			others++
			go func() { ended <- h.acceptLoop(listener, way) }()
		}
	}
	err := h.acceptLoop(h.listener, auth.Standard)
	// LameDuck closes the other listeners itself. Only the first Close waits for a running Accept, so that call must not be made here.
	if err != nil && !h.Closing() {
		err = errors.Join(err, h.closeListeners())
	}
	for range others {
		err = errors.Join(err, <-ended)
	}
	return err
}

// openWebSocket tells the node of a connection whose upgrade is complete. Until then it is no client, so that health checks and slow
// handshakes neither count towards max_connections nor push real clients out of the list of closed connections. mu is held, and is released.
func (h *Host) openWebSocket(c *connection, secured event.Input, foreignPage string) {
	// The node would never hear of the end of a connection that has been closed already.
	if closed := h.conns[secured.Conn] == nil; closed || h.phase().ShuttingDown() {
		h.mu.Unlock()
		c.Close(wire.ServerShutdown, true)
		return
	}
	opened := event.Input{
		Kind: event.Opened, Conn: secured.Conn, Text: secured.Text, Start: event.TLSFirst, ConnType: auth.WebSocket, Nonce: newNonce(),
		ForwardedFor: c.ForwardedFor(), ForeignPage: foreignPage, Stranger: c.stranger,
	}
	h.stepLocked(0, opened, secured)
}

// cookies converts the credentials of a WebSocket request. It returns nil if there are none.
func cookies(c tcp.Credentials) *auth.Cookies {
	if c == (tcp.Credentials{}) {
		return nil
	}
	return &auth.Cookies{JWT: c.JWT, User: c.User, Password: c.Password, Token: c.Token}
}
