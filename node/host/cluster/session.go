package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"weir/node/event"
	"weir/node/monitor"
	"weir/transport/peerwire"
)

var errReplaced = errors.New("another connection of the two servers took its place")

// begin makes a connection the session with its server, in place of the one that there may be, and tells the engine. The
// last greeting of the handshake, when this server is to send it, goes before everything else. The engine lock is held, and
// released.
func (m *Mesh) begin(s *session, last *peerwire.Greeting) error {
	if err := s.conn.Start(last); err != nil {
		m.server.Unlock()
		return err
	}
	before := m.sessions[s.hello.ID]
	s.rid, s.started = m.server.NextID(), time.Now()
	m.sessions[s.hello.ID] = s
	m.gossip(s)
	m.publishSessions()
	inputs := []event.Input{{Kind: event.PeerUp, Peer: s.hello.ID, Hello: s.hello}}
	if before != nil {
		inputs = slices.Insert(inputs, 0, event.Input{Kind: event.PeerDown, Peer: s.hello.ID})
	}
	m.touched = append(m.touched, s.conn)
	m.log.Info(fmt.Sprintf("%s - Route connection created - Remote: %s", s.name(), s.hello.Name))
	m.server.Step(inputs...)
	if before != nil {
		before.conn.Close(errReplaced)
	}
	return nil
}

// publishSessions shows a change of the sessions, and wakes whoever waits for one. The engine lock is held.
func (m *Mesh) publishSessions() {
	shown := make([]*session, 0, len(m.sessions))
	for _, s := range m.sessions {
		shown = append(shown, s)
	}
	slices.SortFunc(shown, func(a, b *session) int { return cmp.Compare(a.rid, b.rid) })
	m.published.Store(&shown)
	close(m.changed)
	m.changed = make(chan struct{})
}

// framesMax bounds the frames of another server that are taken in one step. Many come together when this server was busy, and many small
// ones may take long: the subscriptions of a client are announced one by one.
const framesMax = 512

// run brings the frames of a session to the engine until it ends.
func (m *Mesh) run(s *session) {
	in := make([]event.Input, 1)
	err := s.conn.Run(func(frames []byte) {
		for len(frames) > 0 {
			var first []byte
			first, frames = peerwire.Cut(frames, framesMax)
			m.server.Lock()
			if m.sessions[s.hello.ID] != s {
				m.server.Unlock() // what comes after the end of the session is not the engine's
				return
			}
			if first = m.consumeGossip(first); len(first) == 0 {
				m.server.Unlock()
				continue
			}
			in[0] = event.Input{Kind: event.FromPeer, Peer: s.hello.ID, Frames: first}
			m.server.Step(in...)
		}
	})
	m.log.Info(fmt.Sprintf("%s - Router connection closed: %s - Remote: %s", s.name(), closeReason(err), s.hello.Name))
	m.server.Lock()
	if m.sessions[s.hello.ID] != s {
		m.server.Unlock()
		return
	}
	delete(m.sessions, s.hello.ID)
	m.publishSessions()
	if m.context.Err() != nil {
		m.server.Unlock()
		return
	}
	m.server.Step(event.Input{Kind: event.PeerDown, Peer: s.hello.ID})
}

// AwaitClosed has the node learn of the servers whose process is gone before it gets anything else from a client: what it would
// pass on to them would be lost. The kernel knows of it at once, the reader of the session a little later.
func (m *Mesh) AwaitClosed() {
	if m == nil || m.published.Load() == nil {
		return
	}
	for _, s := range *m.published.Load() {
		if s.conn.Ended(endedSilence) {
			m.awaitSessionEnd(s)
		}
	}
}

// endedSilence is how long a server has to have said nothing before the kernel is asked for it, endedMax how long a client
// waits for the end of its session.
const (
	endedSilence = time.Millisecond
	endedMax     = 100 * time.Millisecond
)

func (m *Mesh) awaitSessionEnd(s *session) {
	late := time.NewTimer(endedMax)
	defer late.Stop()
	for {
		m.server.Lock()
		there, changed := m.sessions[s.hello.ID] == s, m.changed
		m.server.Unlock()
		if !there {
			return
		}
		select {
		case <-changed:
		case <-late.C:
			return
		}
	}
}

// closeReason is the end of a connection in words for operators.
func closeReason(err error) string {
	switch {
	case errors.Is(err, errEnding):
		return "Server Shutdown"
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET):
		return "closed by the other server"
	}
	return err.Error()
}

// errUntrusted is why a session ends whose frames are not what they should be.
var errUntrusted = errors.New("protocol violation")

// Send queues frames for other servers; they are flushed after the step. Without a session they are lost, as the
// engine expects.
func (m *Mesh) Send(out []event.PeerOut) {
	if m == nil {
		return
	}
	for i := range out {
		if s := m.sessions[out[i].To]; s != nil {
			s.conn.Queue(out[i].Frames)
			m.touched = append(m.touched, s.conn)
			if out[i].Close {
				go s.conn.Close(errUntrusted)
			}
		}
	}
}

// Routes lists the sessions with other servers in the order of their numbers. It does not wait for the node, and so may be
// called by it.
func (m *Mesh) Routes() []monitor.Route {
	if m == nil || m.published.Load() == nil {
		return nil
	}
	shown := *m.published.Load()
	list := make([]monitor.Route, len(shown))
	for i, s := range shown {
		t := s.conn.Traffic()
		ip, port, _ := net.SplitHostPort(s.conn.Address().String())
		number, _ := strconv.Atoi(port)
		list[i] = monitor.Route{
			ID: uint64(s.rid), RemoteID: s.hello.Server, RemoteName: s.hello.Name, IP: ip, Port: number, Solicited: s.solicited,
			Configured: s.route != nil && s.route.configured, StartNanos: s.started.UnixNano(), LastNanos: t.LastNanos,
			InMsgs: t.FramesIn, OutMsgs: t.FramesOut, InBytes: t.BytesIn, OutBytes: t.BytesOut, Pending: t.Pending,
		}
	}
	return list
}
