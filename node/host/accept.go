package host

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"weir/node/auth"
	"weir/node/event"
	"weir/node/monitor/collector"
	"weir/transport/tcp"
)

// A listener normally opens one connection each time that it gets the engine's lock. That paces a crowd of new clients, whose handshakes
// would otherwise all compete for the processors, and time out together. But while the engine has leftover work, each wait for the lock
// includes a slice of that work, and the last of 500 clients would wait for 500 slices. The waiting connections then share a step.

// acceptedMax bounds the accepted sockets that queue behind the one being opened. Further clients wait in the kernel's backlog.
const acceptedMax = 256

// acceptLoop runs the accept loop of one listener.
func (h *Host) acceptLoop(listener net.Listener, way auth.ConnType) error {
	if listener == nil {
		<-h.quit
		return nil
	}

	capacity := acceptedMax
	if way == auth.MQTT {
		capacity = 0 // the packets of devices share no steps, so only this pace keeps thousands of them from queueing for the lock
	}
	accepted := make(chan *net.TCPConn, capacity)
	var opening sync.WaitGroup
	opening.Go(func() {
		for sock := range accepted {
			h.openAccepted(sock, accepted, way)
		}
	})
	defer opening.Wait()
	defer close(accepted)

	failing := false
	for {
		sock, err := listener.Accept()
		if err != nil {
			select {
			case <-h.quit:
				return nil
			default:
			}
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("accept clients: %w", err)
			}
			// Any other error concerns one connection, or a shortage that may pass.
			if !failing { // log once: running out of file descriptors can last long
				h.options.Log.Error("Failed to accept a client connection, retrying: " + err.Error())
			}
			failing = true
			h.NoteRefusal(collector.NotAccepted, err.Error())
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if failing {
			failing = false
			h.options.Log.Info("Clients are accepted again")
		}
		if fence := h.fenceAgainst(sock, way); fence != nil && !fence.AdmitsLogins {
			h.refuseStranger(sock.(*net.TCPConn), way, fence)
			continue
		}
		accepted <- sock.(*net.TCPConn)
	}
}

// openAccepted starts to serve a socket and, if the engine is behind, those that wait after it. Nobody else may receive from waiting.
func (h *Host) openAccepted(first *net.TCPConn, waiting <-chan *net.TCPConn, way auth.ConnType) {
	h.mu.Lock()
	socks := []*net.TCPConn{first}
	if h.node.Engine().Behind() {
		for range len(waiting) {
			socks = append(socks, <-waiting)
		}
	}

	var conns []*connection
	inputs := make([]event.Input, 0, 1) // an Input is large, and this keeps the usual single one off the heap
	for _, sock := range socks {
		if c, opened := h.addConnection(sock, way); c != nil {
			conns = append(conns, c)
			inputs = append(inputs, opened)
		}
	}
	if len(conns) == 0 || way == auth.WebSocket { // see openWebSocket
		h.mu.Unlock()
	} else {
		h.stepLocked(0, inputs...)
	}

	for _, c := range conns {
		go c.Serve()
	}
}

// addConnection returns the connection for a socket, and the input that tells the node of it. If the socket cannot be served, it is closed,
// and the connection is nil. mu is held.
func (h *Host) addConnection(sock *net.TCPConn, way auth.ConnType) (*connection, event.Input) {
	h.nextID++
	id := h.nextID
	c, err := h.newConnection(id, sock)
	fence := h.fenceAgainst(sock, way) // a reload may have put it up since the accept
	if err != nil || h.phase().ShuttingDown() || fence != nil && !fence.AdmitsLogins {
		// The client sees a closed connection; nothing was promised to it.
		_ = sock.Close()
		return nil, event.Input{}
	}
	start, _ := h.prepare(c.Conn, way)
	c.port = way
	if fence != nil {
		c.stranger = auth.Stranger(fence.Refusal)
	}
	h.conns[id] = c
	address := sock.RemoteAddr().String()
	if way == auth.LeafNode {
		h.leafOpened(c, "")
	} else {
		h.tracer.Load().opened(clientName(id, address, way), id)
	}
	return c, event.Input{
		Kind: event.Opened, Conn: id, Text: address, Start: start, ConnType: way, Nonce: newNonce(), Proxied: h.isProxied(way),
		Stranger: c.stranger,
	}
}

// prepare sets up the handshakes of a port on a new connection. It returns how they begin, and the TLS settings of the port. mu is held.
func (h *Host) prepare(c *tcp.Conn, way auth.ConnType) (event.Start, *tcp.Guard) {
	start, guard := event.Plain, h.options.Guard
	switch {
	case way == auth.WebSocket:
		guard = h.options.Web.Guard
		c.Upgrade(h.options.Web.Sockets)
	case way == auth.MQTT:
		guard = h.options.MQTT.Guard
		if guard != nil {
			start = event.TLSFirst
		}
		c.UseMQTT()
	case way == auth.LeafNode:
		if guard = h.leafs.Load().Guard; guard.Waits() {
			start = event.TLSFirst
		} else if guard != nil {
			start = event.TLSAfterInfo
		}
		c.UseLeafProtocol()
	case guard.Waits():
		start = event.TLSFirst
	case guard != nil:
		start = event.TLSAfterInfo
	}
	proxied := h.isProxied(way)
	if proxied {
		c.ExpectProxy()
	}
	if proxied && start == event.Plain {
		start = event.TLSAfterInfo // the session waits for the address as it would for a handshake
	}
	c.Protect(guard)
	return start, guard
}

func (h *Host) isProxied(way auth.ConnType) bool {
	return h.options.ProxyProtocol && way == auth.Standard
}
