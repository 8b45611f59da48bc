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

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/event"
	"weir/node/monitor"
	"weir/node/replica/raftwire"
	"weir/transport/peerwire"
	"weir/transport/tcp"
)

var errReplaced = errors.New("replaced by a newer connection")

// begin installs s, replacing any session with the same server, and notifies the engine. last, if not nil, is the final greeting and is
// sent first. begin is called with the engine lock held and releases it.
func (m *Mesh) begin(s *session, last *peerwire.Greeting) error {
	err := m.options.Load().recheck(s) // a reload may have overtaken the handshake
	if err == nil && s.reintroductions != m.reintroductions {
		err = errReintroduced
	}
	if err == nil {
		err = s.conn.Start(last)
	}
	if err != nil {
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

// publishSessions updates the lock-free snapshot and wakes goroutines that wait for a change. The engine lock is held.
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

// framesMax bounds the frames per step. Frames pile up while this server is busy, and many small ones, such as interest updates, would hold
// the lock for too long.
const framesMax = 512

// run passes the frames of a session to the engine until the session ends.
func (m *Mesh) run(s *session) {
	defer m.traffic.track(s)()

	var stillArriving, replaced bool
	admit := func(in *event.Input) bool {
		if replaced = m.sessions[s.hello.ID] != s; replaced {
			return false
		}
		in.Frames = m.consumeGossip(in.Frames)
		return len(in.Frames) > 0 || stillArriving
	}

	var in event.Input
	var parsed []*pb.Message
	s.conn.Lend(m.server.Borrower(s.hello.ID))
	err := s.conn.Run(func(frames []byte) {
		defer func() { clear(parsed) }()
		for more := true; more && !replaced; more = len(frames) > 0 {
			stillArriving = len(frames) == 0
			var first []byte
			first, frames = peerwire.Cut(frames, framesMax)
			clear(parsed)
			parsed = raftwire.ParseFrames(parsed[:0], first) // it copies the entries, which should not happen under the lock
			in = event.Input{Kind: event.FromPeer, Peer: s.hello.ID, Frames: first, Parsed: parsed}
			m.server.Receive(&in, admit)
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

// AwaitClosed waits until the engine knows of every connection that the kernel has already seen closed. It precedes client input, which
// would be lost if it were forwarded to a dead server.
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

// The kernel is only asked about a connection that has been silent for endedSilence. endedMax bounds the wait.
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

// closeReason describes the end of a connection for the log.
func closeReason(err error) string {
	switch {
	case errors.Is(err, errEnding):
		return "Server Shutdown"
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET):
		return "closed by the other server"
	}
	return err.Error()
}

// errDismissed closes a session that the engine has ended. The engine logs why.
var errDismissed = errors.New("ended by this server")

// Send queues frames for other servers; they are flushed after the step. Without a session they are lost, as the
// engine expects.
func (m *Mesh) Send(out []event.PeerOut) {
	if m == nil {
		return
	}
	for i := range out {
		if s := m.sessions[out[i].To]; s != nil {
			if parts := out[i].Parts; parts != nil {
				s.conn.QueueParts(parts)
			} else {
				s.conn.Queue(out[i].Frames)
			}
			if i == 0 || out[i-1].To != out[i].To {
				m.touched = append(m.touched, s.conn)
			}
			if out[i].Slow {
				go s.conn.Close(tcp.ErrPeerSlow)
			} else if out[i].Close {
				go s.conn.Close(errDismissed)
			}
		}
	}
}

// Routes lists the sessions by ID. It does not take the engine lock.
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
