package host

import (
	"fmt"
	"net"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// Client libraries show an error only if it comes where their protocol has one. So a stranger at a fenced port gets the usual handshakes
// and then the refusal. The node never hears of it, and it counts towards no limit of the real clients. Only a fence that admits logins
// passes strangers on to the node.

// Fences holds the fences of the ports that serve only their own machine, by the type of the port.
type Fences map[auth.ConnType]*tcp.Fence

const (
	// strangersMax bounds the strangers that are being told their refusal. Further ones are closed without it.
	strangersMax = 64
	// strangerTimeout is how long a stranger has for its handshakes and to read the refusal.
	strangerTimeout = 3 * time.Second
)

// fenceAgainst returns the fence that stops a socket at a port, or nil if the socket may pass.
func (h *Host) fenceAgainst(sock net.Conn, port auth.ConnType) *tcp.Fence {
	if fence := (*h.fences.Load())[port]; fence.Stops(sock.LocalAddr(), sock.RemoteAddr()) {
		return fence
	}
	return nil
}

// refuseStranger tells a stranger why it is refused, and closes its socket. It does not wait for that.
func (h *Host) refuseStranger(sock *net.TCPConn, port auth.ConnType, fence *tcp.Fence) {
	fence.Report(h.options.Log, sock.RemoteAddr())
	select {
	case h.strangers <- struct{}{}:
	default:
		_ = sock.Close() // nothing was promised to it
		return
	}

	s := &stranger{refusal: fence.Refusal, closed: make(chan struct{})}
	var err error
	if s.Conn, err = tcp.NewConn(0, sock, s, strangerTimeout); err != nil {
		_ = sock.Close()
		<-h.strangers
		return
	}
	h.mu.Lock()
	start, guard := h.prepare(s.Conn, port)
	h.mu.Unlock()
	s.guard = guard
	go s.serve(start)
	go func() {
		select {
		case <-s.closed:
		case <-h.quit:
		case <-time.After(strangerTimeout):
		}
		s.Abandon(wire.AuthenticationFailure)
		<-h.strangers
	}()
}

// replaceFences applies the fences of a reload, and closes the connections that they stop. Without the login that has admitted them, these
// would get all the rights of an anonymous client. Those that the node already knows as strangers cannot, and stay if they may log in.
// mu is held.
func (h *Host) replaceFences(next Fences) {
	h.fences.Store(&next)
	for _, c := range h.conns {
		wasAccepted := c.feedback == nil && !c.InProcess()
		fence := next[c.port]
		if !wasAccepted || !fence.Stops(c.Ends()) || fence.AdmitsLogins && c.stranger != "" {
			continue
		}
		h.options.Log.Info(fmt.Sprintf("%s - Closed by the reload: %s", connName(c), fence.Refusal))
		c.Abandon(wire.AuthenticationFailure)
	}
}

// stranger is the tcp.MQTTHandler of a connection that is being refused.
type stranger struct {
	*tcp.Conn
	refusal string
	guard   *tcp.Guard // of the port, or nil
	greeted bool       // INFO has been sent; owned by the reader
	closed  chan struct{}
}

func (s *stranger) serve(start event.Start) {
	switch {
	case s.Web(), start == event.TLSFirst:
	case start == event.TLSAfterInfo:
		s.Greet(0)
	default:
		s.Secured(0, tcp.Handshake{})
	}
	s.Serve()
}

func (s *stranger) send(bytes []byte) {
	s.Queue(bytes)
	s.Flush()
}

// Greet implements tcp.Handler. The INFO says only what a client needs in order to go on.
func (s *stranger) Greet(ident.Conn) {
	s.greeted = true
	info := wire.Info{ServerID: "-", Version: jsapi.Version, Proto: 1, Headers: true, MaxPayload: wire.DefaultPayloadBytes, ClientID: 1}
	if s.guard != nil && !s.Web() {
		info.TLSRequired, info.TLSAvailable = !s.guard.Optional, s.guard.Optional
	}
	if s.Leaf() {
		s.send(wire.AppendLeafInfo(nil, &wire.LeafInfo{Info: info, InfoOnConnect: true, LeafURLs: []string{}}))
		return
	}
	s.send(wire.AppendInfo(nil, &info))
}

// Secured implements tcp.Handler.
func (s *stranger) Secured(id ident.Conn, h tcp.Handshake) {
	if h.Err != nil || s.MQTT() {
		return
	}
	if !s.greeted {
		s.Greet(id)
	}
	s.send(wire.AppendErr(nil, s.refusal))
}

// Ops implements tcp.Handler. The connection stays open until the PING that follows CONNECT, because a client that writes to a closed
// socket reports only that.
func (s *stranger) Ops(_ ident.Conn, ops []wire.Op) {
	if slices.ContainsFunc(ops, func(op wire.Op) bool { return op.Kind == wire.KindPing }) {
		s.Part(wire.AuthenticationFailure)
	}
}

// Packets implements tcp.MQTTHandler. Only version 5 has room for the sentence.
func (s *stranger) Packets(_ ident.Conn, packets []mqttwire.Packet) {
	if first := &packets[0]; first.Type == mqttwire.CONNECT {
		answer := mqttwire.Packet{Type: mqttwire.CONNACK, Reason: mqttwire.NotAuthorized}
		most, _ := first.Properties.Int(mqttwire.MaximumPacketSize)
		answer.Explain(s.refusal, int(most))
		s.send(mqttwire.Append(nil, first.Connect.Version, &answer))
	}
	s.Part(wire.AuthenticationFailure)
}

// Refused implements tcp.Handler.
func (s *stranger) Refused(ident.Conn, wire.Failure) { s.Close(wire.ProtocolViolation, false) }

// Malformed implements tcp.MQTTHandler.
func (s *stranger) Malformed(ident.Conn, *mqttwire.Failure) { s.Close(wire.ProtocolViolation, false) }

// Closed implements tcp.Handler.
func (s *stranger) Closed(ident.Conn, wire.Reason) { close(s.closed) }

// Written implements tcp.Handler.
func (s *stranger) Written(ident.Conn, int, []byte) {}
