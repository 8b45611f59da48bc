// Package cluster maintains the TCP connections between the servers of a cluster: it dials routes, discovers further servers, performs
// the handshake, keeps exactly one session per pair of servers, and passes frames to and from the engine.
//
// Like package host, it is an edge: it uses goroutines, sockets and the real clock.
package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weir/node/event"
	"weir/transport/peerwire"
	"weir/transport/tcp"
)

// Options is what a host needs to know of the other servers of a cluster. The name of the cluster and what introduces
// this server are in the configuration of the engine.
type Options struct {
	// Listen is the address for other servers, "host:port"; port 0 takes any free one.
	Listen string
	// Advertise is where others reach this server instead, "host:port".
	Advertise string
	// NoAdvertise keeps the addresses for clients from other servers.
	NoAdvertise bool
	// Routes are the servers to connect to; from them it learns of the others.
	Routes []Route
	// User and Password are what other servers have to know; "" admits all.
	User, Password string
	// Timeout bounds a handshake; 0 means TimeoutDefault.
	Timeout time.Duration
	// WriteDeadline bounds a write to another server; 0 takes that for clients.
	WriteDeadline time.Duration
	// ServerTLS and ClientTLS protect what is accepted and what is dialed; nil without TLS.
	ServerTLS, ClientTLS *tls.Config
	// Retries bounds how often in a row a server is dialed that was learned from others; 0 does not.
	Retries int
}

// Route is a server to connect to.
type Route struct {
	// Address is "host:port".
	Address string
	// User and Password introduce this server there; without them those of the engine's configuration do.
	User, Password string
}

// The times and bounds of connections between servers.
const (
	// TimeoutDefault bounds a handshake.
	TimeoutDefault = 2 * time.Second
	// RedialMin and RedialMax bound the time between two attempts to reach a server, which grows and is jittered.
	RedialMin = 100 * time.Millisecond
	RedialMax = 2 * time.Second
	// SettleTime is how old a session has to be before another connection of the same two processes may replace it.
	SettleTime = 2 * time.Second
	// HeartbeatInterval is how often each server shows that it is there, and SilenceMax how long a session lasts without that: the
	// kernel would notice a broken path minutes later, and a healed one as well.
	HeartbeatInterval = time.Second
	SilenceMax        = 5 * time.Second
	// FlushMax is how long Stop lets other servers read what is queued for them.
	FlushMax = 300 * time.Millisecond
	// HandshakesMax bounds the connections that are accepted and not yet sessions.
	HandshakesMax = 64
	// LearnedMax bounds the addresses that are learned from other servers, and addressBytesMax each of them.
	LearnedMax      = 1024
	addressBytesMax = 512
)

// Server is the running server as a Mesh uses it.
type Server interface {
	// Locker is the engine lock. It also guards the sessions of the mesh, so that the engine sees frames and session changes in one order.
	sync.Locker
	// Step passes inputs to the engine and flushes Mesh.TakeTouched. It is called with the lock held and releases it.
	Step(in ...event.Input)
	// Hello returns the introduction of this server. The lock is held.
	Hello() peerwire.Hello
	// NextID allocates a connection ID. The lock is held.
	NextID() event.ConnID
	// Stopping reports whether the server refuses new sessions because it shuts down. The lock is held.
	Stopping() bool
	// WriteDeadline returns the default for Options.WriteDeadline.
	WriteDeadline() time.Duration
	// Release takes back a buffer that has been written.
	Release(buffer []byte)
}

// Identity identifies this server in handshakes.
type Identity struct {
	// Server identifies the data directory, Boot this run of the process.
	Server event.ServerID
	Boot   uint64
	// ServerID and ServerName are shown to clients and operators; Cluster is the name of the cluster.
	ServerID, ServerName, Cluster string
}

// Mesh holds the connections to the other servers. A nil Mesh stands for a server without a cluster: its exported methods do nothing.
type Mesh struct {
	server   Server
	self     Identity
	address  string // where other servers reach this one
	log      *slog.Logger
	options  atomic.Pointer[Options] // replaced by Reload
	listener net.Listener
	reports  reports
	// published is a snapshot of sessions for readers that do not hold the lock.
	published atomic.Pointer[[]*session]
	running   sync.WaitGroup
	context   context.Context
	cancel    context.CancelFunc
	pending   handshakes

	// The remaining fields are guarded by the engine lock.
	sessions map[event.ServerID]*session
	routes   map[string]*route // by address
	touched  []*tcp.PeerConn   // to be flushed after the lock is released
	number   uint64            // of the newest session that this server decided on
	changed  chan struct{}     // closed and replaced whenever sessions or routes change
}

// session is a session with another server.
type session struct {
	conn      *tcp.PeerConn
	hello     *peerwire.Hello
	boot      uint64 // of the other process
	number    uint64
	rid       event.ConnID // what operators know it by
	started   time.Time
	solicited bool // this server dialed
	route     *route
}

// name is how log lines begin that are about the session.
func (s *session) name() string { return fmt.Sprintf("%s - rid:%d", s.conn.Address(), s.rid) }

// Listen opens the cluster port. No connection is accepted or dialed before Start.
func Listen(server Server, self Identity, o *Options, log *slog.Logger) (*Mesh, error) {
	listener, err := net.Listen("tcp", o.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen for other servers on %s: %w", o.Listen, err)
	}
	m := &Mesh{
		server: server, self: self, log: log, listener: listener, address: cmp.Or(o.Advertise, reachable(o.Listen, listener.Addr())),
		sessions: map[event.ServerID]*session{}, routes: map[string]*route{}, changed: make(chan struct{}),
		number: uint64(time.Now().UnixNano()),
	}
	m.options.Store(o.withDefaults(server.WriteDeadline()))
	m.context, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

// withDefaults is a copy with what is left to defaults.
func (c *Options) withDefaults(writeDeadline time.Duration) *Options {
	whole := *c
	if whole.Timeout <= 0 {
		whole.Timeout = TimeoutDefault
	}
	if whole.WriteDeadline <= 0 {
		whole.WriteDeadline = writeDeadline
	}
	return &whole
}

// reachable is the address that others are told: without a host when the server listens on all of them, which they
// complete with the one that they see.
func reachable(listen string, bound net.Addr) string {
	host, _, err := net.SplitHostPort(listen)
	port := bound.(*net.TCPAddr).Port
	if err != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		host = ""
	}
	return net.JoinHostPort(host, fmt.Sprint(port))
}

// Advertised returns the address at which other servers reach this one. Its host is empty if the server listens on all interfaces.
func (m *Mesh) Advertised() string {
	if m == nil {
		return ""
	}
	return m.address
}

// Addr returns the address of the cluster port.
func (m *Mesh) Addr() net.Addr {
	if m == nil {
		return nil
	}
	return m.listener.Addr()
}

// Start accepts other servers and dials them.
func (m *Mesh) Start() {
	if m == nil {
		return
	}
	m.running.Add(2)
	go m.accept()
	go m.sendHeartbeats()
	m.server.Lock()
	defer m.server.Unlock()
	for _, r := range m.options.Load().Routes {
		m.addRoute(&route{Route: r, configured: true})
	}
}

// Stop ends all sessions once what is queued for them is written. The engine is not told: it has ended.
func (m *Mesh) Stop() {
	if m == nil {
		return
	}
	m.cancel()
	_ = m.listener.Close()
	m.server.Lock()
	var conns []*tcp.PeerConn
	for _, s := range m.sessions {
		conns = append(conns, s.conn)
	}
	m.server.Unlock()
	for _, c := range conns {
		c.Finish(errEnding)
	}
	late := time.AfterFunc(FlushMax, func() {
		for _, c := range conns {
			c.Close(errEnding)
		}
	})
	defer late.Stop()
	m.running.Wait()
}

func (m *Mesh) accept() {
	defer m.running.Done()
	failing := false
	for {
		sock, err := m.listener.Accept()
		if err != nil {
			if m.context.Err() != nil {
				return
			}
			if !failing {
				m.log.Error("Failed to accept a route connection, retrying: " + err.Error())
			}
			failing = true
			m.sleep(RedialMin)
			continue
		}
		if failing {
			failing = false
			m.log.Info("Routes are accepted again")
		}
		pending := m.pending.begin(sock)
		if pending == nil {
			_ = sock.Close() // nothing was promised to it; a server tries again
			continue
		}
		m.running.Add(1)
		go m.serveAccepted(sock.(*net.TCPConn), pending)
	}
}

// sendHeartbeats shows the other servers that this one is there.
func (m *Mesh) sendHeartbeats() {
	defer m.running.Done()
	for m.sleep(HeartbeatInterval) {
		m.server.Lock()
		conns := make([]*tcp.PeerConn, 0, len(m.sessions))
		for _, s := range m.sessions {
			s.conn.Queue(peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Known}))
			conns = append(conns, s.conn)
		}
		m.server.Unlock()
		for _, c := range conns {
			c.Flush()
		}
	}
}

// sleep waits, and reports whether the server goes on.
func (m *Mesh) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-m.context.Done():
		return false
	}
}

// TakeTouched returns the connections to be flushed once the engine lock, which is held, is released.
func (m *Mesh) TakeTouched() []*tcp.PeerConn {
	if m == nil {
		return nil
	}
	touched := m.touched
	m.touched = nil
	return touched
}

func (m *Mesh) peerOptions(tls *tls.Config) tcp.PeerOptions {
	o := m.options.Load()
	return tcp.PeerOptions{
		TLS: tls, Timeout: o.Timeout, WriteDeadline: o.WriteDeadline, Silence: SilenceMax,
		Release: m.server.Release,
	}
}

// reports keeps servers that try in vain again and again from filling the log.
type reports struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// The bounds of what is not repeated.
const (
	reportEach  = time.Minute
	reportsKept = 1024
)

// logError logs a line as an error if it is new, else for those who debug.
func (m *Mesh) logError(line string) {
	r := &m.reports
	now := time.Now()
	r.mu.Lock()
	seen := now.Sub(r.last[line]) < reportEach
	if !seen {
		if r.last == nil || len(r.last) >= reportsKept {
			r.last = map[string]time.Time{}
		}
		r.last[line] = now
	}
	r.mu.Unlock()
	level := slog.LevelError
	if seen {
		level = slog.LevelDebug
	}
	m.log.Log(context.Background(), level, line)
}

// complete gives an address without host the host that a connection has.
func complete(address string, seen net.Addr) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	if host == "" {
		host, _, _ = net.SplitHostPort(seen.String())
	}
	return net.JoinHostPort(strings.ToLower(host), port)
}
