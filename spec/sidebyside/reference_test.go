package sidebyside

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "unsafe" // for go:linkname

	"github.com/nats-io/nats-server/v2/server"
)

// The reference server reads one time from a variable that a goroutine of the process sets every 100 ms, while it has users. That
// goroutine belongs to no bubble: as there seems to be a user already it never starts, and each bubble has one of its own.
//
//go:linkname coarseTime github.com/nats-io/nats-server/v2/server/ats.utime
var coarseTime atomic.Int64

//go:linkname coarseTimeUsers github.com/nats-io/nats-server/v2/server/ats.refs
var coarseTimeUsers atomic.Int64

// keepCoarseTime sets the time of the reference server until the bubble's test ends.
func keepCoarseTime(done chan struct{}) {
	coarseTime.Store(time.Now().UnixNano())
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			coarseTime.Store(now.UnixNano())
		case <-done:
			return
		}
	}
}

// reference is the reference server with its clients, which are nothing but pipes. It lives in a bubble.
type reference struct {
	t       *testing.T
	server  *server.Server
	clients map[int]*pipe
	done    chan struct{}
}

func startReference(t *testing.T, with settings) *reference {
	t.Helper()
	done := make(chan struct{})
	go keepCoarseTime(done)
	options := &server.Options{
		ServerName: "srv", DontListen: true, NoLog: true, NoSigs: true, PingInterval: pingInterval,
		JetStream: true, StoreDir: t.TempDir(), JetStreamMaxMemory: storageMax, JetStreamMaxStore: storageMax,
		FeatureFlags: map[string]bool{server.FeatureFlagJsAckFormatV2: with.scoped},
	}
	if with.restricted {
		options.JetStreamDomain, options.NoJetStreamStrict = "hub", true
		options.JetStreamLimits = server.JSLimitOpts{Duplicates: time.Minute, MaxAckPending: 800, MaxRequestBatch: 5}
	}
	s, err := server.NewServer(options)
	if err != nil {
		t.Fatalf("reference server: %v", err)
	}
	s.Start()
	synctest.Wait()
	return &reference{t: t, server: s, clients: map[int]*pipe{}, done: done}
}

func (r *reference) open(client int) {
	conn, err := r.server.InProcessConn()
	if err != nil {
		r.t.Fatalf("connect to the reference server: %v", err)
	}
	p := &pipe{conn: conn}
	r.clients[client] = p
	go p.receive()
}

func (r *reference) send(client int, text string) {
	if _, err := r.clients[client].conn.Write([]byte(text)); err != nil {
		r.t.Fatalf("write to the reference server: %v", err)
	}
}

func (r *reference) read(client int) string { return r.clients[client].take() }

func (r *reference) close() {
	for _, p := range r.clients { // order-free: all end
		if err := p.conn.Close(); err != nil {
			r.t.Error(err)
		}
	}
	r.server.Shutdown()
	r.server.WaitForShutdown()
	close(r.done)
	time.Sleep(time.Minute) // goroutines of the server that sleep come to their ends
}

// pipe is a connection whose other end gathers what arrives.
type pipe struct {
	conn net.Conn

	mu  sync.Mutex
	got []byte
}

func (p *pipe) receive() {
	buf := make([]byte, 64<<10)
	for {
		n, err := p.conn.Read(buf)
		p.mu.Lock()
		p.got = append(p.got, buf[:n]...)
		p.mu.Unlock()
		if err != nil {
			return // closed by the test
		}
	}
}

func (p *pipe) take() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := string(p.got)
	p.got = p.got[:0]
	return text
}
