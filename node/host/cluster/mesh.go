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
	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/tcp"
)

// Options configures the connections of a cluster.
type Options struct {
	// Listen is the address for other servers, "host:port"; port 0 takes any free one.
	Listen string
	// Advertise is the "host:port" announced to other servers instead of Listen.
	Advertise string
	// NoAdvertise withholds this server's client addresses from the cluster.
	NoAdvertise bool
	// Routes are the seed servers. Further ones are discovered through them.
	Routes []Route
	// User and Password are required from other servers unless both are empty. Password may be a bcrypt hash.
	User, Password string
	// DialPassword is presented in place of a Password that is a hash, on routes without credentials of their own.
	DialPassword string
	// MapCertificates admits the servers whose certificates name User, and KnownHosts those whose certificates are valid for the host of one
	// of Routes. With either, passwords are not checked.
	MapCertificates, KnownHosts bool
	// Pins are the keys that ServerTLS and ClientTLS enforce. A reload applies them to the sessions.
	Pins tcp.Pins
	// Fence, if not nil, refuses the servers of other machines.
	Fence *tcp.Fence
	// Timeout bounds a handshake; 0 means TimeoutDefault.
	Timeout time.Duration
	// WriteDeadline bounds a write to another server; 0 selects the one for clients.
	WriteDeadline time.Duration
	// WritePolicy says when that deadline is missed.
	WritePolicy tcp.WritePolicy
	// ServerTLS and ClientTLS apply to accepted and to dialed connections; nil without TLS.
	ServerTLS, ClientTLS *tls.Config
	// Retries bounds the consecutive failed attempts to reach a discovered server; 0 means no limit.
	Retries int
}

// Route is a server to connect to.
type Route struct {
	// Address is "host:port".
	Address string
	// User and Password override the cluster's credentials for this route.
	User, Password string
}

// Timeouts and limits of connections between servers.
const (
	// TimeoutDefault bounds a handshake.
	TimeoutDefault = 2 * time.Second
	// RedialMin and RedialMax bound the exponential backoff between attempts, before jitter.
	RedialMin = 100 * time.Millisecond
	RedialMax = 2 * time.Second
	// SettleTime is how old a session has to be before another connection of the same two processes may replace it.
	SettleTime = 2 * time.Second
	// HeartbeatInterval is the time between heartbeats. A session ends after SilenceMax without input, because TCP takes minutes to notice
	// that a path has broken or healed.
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
	// Receive is Step for the frames of a session. It is called without the lock, and returns once the frames have been handled. admit is
	// called first, under the lock and perhaps on another goroutine. It may change the input, or drop it by returning false.
	Receive(in *event.Input, admit func(*event.Input) bool)
	// Borrower returns who uses the reader of a session with that server between two reads, or nil.
	Borrower(peer ident.Server) tcp.Borrower
	// Hello returns the introduction of this server. The lock is held.
	Hello() peerwire.Hello
	// AdmitsBoth reports whether two other servers would take part in the cluster at the same time. The lock is held.
	AdmitsBoth(a, b *peerwire.Hello) bool
	// HasRemoved reports whether the catalog has removed or replaced a server. The lock is held.
	HasRemoved(id ident.Server) bool
	// Expect reports that the routes name no more servers than this, including this one. The lock is held.
	Expect(servers int)
	// NextID allocates a connection ID. The lock is held.
	NextID() ident.Conn
	// Stopping reports whether the server refuses new sessions because it shuts down. The lock is held.
	Stopping() bool
	// ShuttingDown reports whether a shutdown has begun, which is earlier. It does not need the lock.
	ShuttingDown() bool
	// WriteDeadline returns the default for Options.WriteDeadline.
	WriteDeadline() time.Duration
	// Release takes back a buffer that has been written.
	Release(buffer []byte)
}

// Identity identifies this server in handshakes.
type Identity struct {
	// Server identifies the data directory, Boot this run of the process.
	Server ident.Server
	Boot   uint64
	// ServerID and ServerName are shown to clients and operators; Cluster is the name of the cluster.
	ServerID, ServerName, Cluster string
}

// Mesh holds the connections to the other servers. A nil Mesh stands for a server without a cluster: its exported methods do nothing.
type Mesh struct {
	server   Server
	self     Identity
	address  string // where other servers reach this one; the engine lock guards it
	log      *slog.Logger
	options  atomic.Pointer[Options] // replaced by Reload
	listener net.Listener
	reports  reports
	// published is a snapshot of sessions for readers that do not hold the lock.
	published atomic.Pointer[[]*session]
	exclusion atomic.Pointer[exclusion]
	running   sync.WaitGroup
	context   context.Context
	cancel    context.CancelFunc
	pending   handshakes
	hashes    hashChecker

	// The remaining fields are guarded by the engine lock.
	sessions map[ident.Server]*session
	routes   map[string]*route // by address
	probes   []*route          // see founders.go
	touched  []*tcp.PeerConn   // to be flushed after the lock is released
	number   uint64            // of the newest session that this server decided on
	changed  chan struct{}     // closed and replaced whenever sessions or routes change
	// reintroductions counts the calls of Reintroduce.
	reintroductions uint64

	traffic traffic
}

// session is a session with another server.
type session struct {
	conn      *tcp.PeerConn
	hello     *peerwire.Hello
	boot      uint64 // of the other process
	number    uint64
	rid       ident.Conn // the route ID in logs and monitoring
	started   time.Time
	solicited bool // this server dialed
	route     *route
	// options were in effect when the handshake began.
	options *Options
	// reintroductions is the count of the Mesh when this server introduced itself.
	reintroductions uint64
}

// name returns the prefix of log lines about the session.
func (s *session) name() string { return fmt.Sprintf("%s - rid:%d", s.conn.Address(), s.rid) }

// Listen opens the cluster port. No connection is accepted or dialed before Start.
func Listen(server Server, self Identity, o *Options, log *slog.Logger) (*Mesh, error) {
	listener, err := net.Listen("tcp", o.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen for other servers on %s: %w", o.Listen, err)
	}
	m := &Mesh{
		server: server, self: self, log: log, listener: listener, address: cmp.Or(o.Advertise, reachable(o.Listen, listener.Addr())),
		sessions: map[ident.Server]*session{}, routes: map[string]*route{}, changed: make(chan struct{}),
		number: uint64(time.Now().UnixNano()),
	}
	m.options.Store(o.withDefaults(server.WriteDeadline()))
	m.context, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

// withDefaults returns a copy with defaults filled in.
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

// reachable returns the address to advertise. For a wildcard listener the host is empty, and other servers fill in the one they see.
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

// Start begins to accept and dial connections.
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

// Stop flushes and closes all sessions. It does not notify the engine, which is shutting down.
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
			m.logError(fmt.Sprintf("Route from %s: %v", hostOf(sock.RemoteAddr()), errCrowded))
			_ = sock.Close() // a real server retries
			continue
		}
		m.running.Add(1)
		go m.serveAccepted(sock.(*net.TCPConn), pending)
	}
}

// sendHeartbeats keeps idle sessions alive until the mesh stops.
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

// sleep waits for d. It reports false if the mesh stops first.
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

// TakeTouched returns the connections to flush after unlocking. The engine lock is held.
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
		TLS: tls, Timeout: o.Timeout, WriteDeadline: o.WriteDeadline, WritePolicy: o.WritePolicy, Silence: SilenceMax,
		Release: m.server.Release,
	}
}

// reports suppresses repeated error lines.
type reports struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// A line is repeated after reportEach, and at most reportsKept lines are remembered.
const (
	reportEach  = time.Minute
	reportsKept = 1024
)

// logError logs a new line as an error and a repeated one at debug level.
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

// complete fills in an empty host from the connection's remote address.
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
