package mqtt_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/mqtt"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// cluster is some whole servers on simulated disks. Frames and disk operations take no time, and time passes only in wait.
type cluster struct {
	t       testing.TB
	now     event.Time
	servers []*server
	frames  []transit
	// cut has the pairs of servers without a session, and muted those between which MQTT frames vanish, from the first to the second.
	cut, muted map[[2]*server]bool
	// clogged is a route, from the first server to the second, whose frames wait.
	clogged [2]*server
	conns   ident.Conn
	logs    []string
}

type transit struct {
	from, to *server
	frames   []byte
}

// server is the environment of one node.
type server struct {
	cluster *cluster
	config  engine.Config
	disk    *memfs.FS
	node    *node.Node // nil while it is down
	wakeAt  int64
	ops     []event.Op
	// stalled holds back its disk operations.
	stalled bool
	// onDisk, if set, sees each batch of completions before the node does.
	onDisk func(done []event.Completion)
	inputs []event.Input
	peers  map[ident.Conn]endpoint
	// longestStep is in real time, for benchmarks.
	longestStep time.Duration
}

// endpoint is the far end of a connection.
type endpoint interface {
	// take gets the output of a step, and reports whether its bytes count as written.
	take(out event.ConnOut) bool
}

func newCluster(t testing.TB, servers int, change func(*engine.Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, now: event.Time{Mono: 1, Wall: 1_700_000_000e9}, cut: map[[2]*server]bool{}, muted: map[[2]*server]bool{}}
	for i := range servers {
		s := &server{cluster: c, disk: memfs.New(memfs.Options{}), config: engine.Config{
			ServerID: fmt.Sprint("N", i+1), ServerName: fmt.Sprint("n", i+1), Server: ident.Server(101 + i), Seed: uint64(i),
			Limits: engine.Limits{
				ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 1 << 20, PingIntervalNanos: int64(time.Hour),
				PingsOut: 2, AuthTimeoutNanos: 2e9,
			},
			JetStream: engine.JetStream{Enabled: true, Strict: true, Limits: jsapi.Limits{Account: jsapi.Unlimited()}},
			Pin:       func(ident.Group, uint64, uint8) int { return engine.ElectionTicksDefault + 2*i },
			Panicked:  func(fault *replica.Fault) { t.Errorf("a state machine has panicked: %v", fault) },
		}}
		if servers > 1 {
			s.config.Cluster = engine.Cluster{Name: "C", Expected: servers}
		}
		s.config.Auth = c.users(auth.Config{})
		change(&s.config)
		c.servers = append(c.servers, s)
		s.start()
	}
	if servers > 1 {
		c.wait(4 * time.Second)
	}
	c.settle()
	return c
}

func (c *cluster) users(config auth.Config) *auth.Authenticator {
	users, err := auth.New(config)
	if err != nil {
		c.t.Fatal(err)
	}
	return users
}

func (s *server) start() {
	c := s.cluster
	s.config.Boot++
	s.peers = map[ident.Conn]endpoint{}
	env := node.Env{Clock: s, Network: s, Worker: s, Disk: s.disk, Log: func(line event.LogLine) { c.logs = append(c.logs, line.Text) }}
	var err error
	s.node, err = node.New(env, node.Config{Engine: s.config, Dir: "data", VolumeBytes: s.disk.Capacity()})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, other := range c.servers {
		if other != s && other.node != nil {
			c.join(s, other)
		}
	}
}

// kill ends the process of a server. What it has not handed to its disk is lost.
func (s *server) kill() {
	for _, other := range s.cluster.servers {
		if other != s {
			s.cluster.separate(s, other)
		}
	}
	if err := s.node.Storage().Close(); err != nil {
		s.cluster.t.Fatal(err)
	}
	s.node, s.ops, s.inputs, s.stalled = nil, nil, nil, false
}

// damageSecondStream spoils the checkpoint of the stream that was created second.
func (s *server) damageSecondStream() {
	names := s.disk.Files("data/groups/11/checkpoint")
	if len(names) == 0 {
		s.cluster.t.Fatalf("there is no checkpoint among %v", s.disk.Files("data"))
	}
	for _, name := range names {
		if err := s.disk.Damage(name, memfs.RotUnreadable, 0); err != nil {
			s.cluster.t.Fatal(err)
		}
	}
}

func (c *cluster) join(a, b *server) {
	for _, pair := range [][2]*server{{a, b}, {b, a}} {
		delete(c.cut, pair)
		delete(c.muted, pair)
	}
	helloA, helloB := a.node.Engine().Hello(), b.node.Engine().Hello()
	a.node.Step(event.Input{Kind: event.PeerUp, Peer: helloB.ID, Hello: &helloB})
	b.node.Step(event.Input{Kind: event.PeerUp, Peer: helloA.ID, Hello: &helloA})
}

func (c *cluster) separate(a, b *server) {
	for _, pair := range [][2]*server{{a, b}, {b, a}} {
		c.cut[pair] = true
		if pair[0].node != nil {
			pair[0].inputs = append(pair[0].inputs, event.Input{Kind: event.PeerDown, Peer: pair[1].config.Server})
		}
	}
}

func (s *server) Now() event.Time             { return s.cluster.now }
func (s *server) Wake(at int64)               { s.wakeAt = at }
func (s *server) Submit(ops []event.Op)       { s.ops = append(s.ops, ops...) }
func (s *server) Spare(dst [][]byte) [][]byte { return dst }

func (s *server) Send(out []event.ConnOut) {
	for _, o := range out {
		peer := s.peers[o.Conn]
		if peer == nil {
			continue
		}
		if peer.take(o) && len(o.Bytes) > 0 {
			s.inputs = append(s.inputs, event.Input{Kind: event.Flushed, Conn: o.Conn, N: len(o.Bytes)})
		}
		if o.Close {
			delete(s.peers, o.Conn)
			s.inputs = append(s.inputs, event.Input{Kind: event.Closed, Conn: o.Conn, Reason: o.Reason})
		}
	}
}

func (s *server) SendPeers(out []event.PeerOut) {
	c := s.cluster
	for _, o := range out {
		if o.Close {
			c.t.Errorf("%s has refused a frame: %q", s.config.ServerName, c.logs[len(c.logs)-1])
		}
		to := c.servers[o.To-101]
		frames := o.Frames
		if c.muted[[2]*server{s, to}] {
			frames = withoutMQTT(frames)
		}
		c.frames = append(c.frames, transit{s, to, frames})
	}
}

func withoutMQTT(frames []byte) (kept []byte) {
	for len(frames) > 0 {
		var frame []byte
		frame, frames = peerwire.Cut(frames, 1)
		if peerwire.KindOf(frame) != peerwire.MQTT {
			kept = append(kept, frame...)
		}
	}
	return kept
}

// step gives a server what waits for it, and reports whether there was anything.
func (s *server) step() bool {
	if s.node == nil {
		return false
	}
	if ops := s.ops; len(ops) > 0 && !s.stalled {
		s.ops = nil
		completions := s.node.Storage().Do(ops, nil)
		if s.onDisk != nil {
			s.onDisk(completions)
		}
		for _, done := range completions {
			s.inputs = append(s.inputs, event.Input{Kind: event.Done, Done: done})
		}
	}
	inputs := s.inputs
	s.inputs = nil
	if len(inputs) == 0 && (s.wakeAt == 0 || s.wakeAt > s.cluster.now.Mono) {
		return false
	}
	began := time.Now()
	s.node.StepAll(inputs)
	s.longestStep = max(s.longestStep, time.Since(began))
	return true
}

// settle runs the servers until they wait for the time.
func (c *cluster) settle() {
	const roundsMax = 100_000
	for range roundsMax {
		var waiting []transit
		for _, f := range c.frames {
			if c.clogged == [2]*server{f.from, f.to} {
				waiting = append(waiting, f)
			} else if !c.cut[[2]*server{f.from, f.to}] && f.to.node != nil {
				f.to.inputs = append(f.to.inputs, event.Input{Kind: event.FromPeer, Peer: f.from.config.Server, Frames: f.frames})
			}
		}
		c.frames = waiting
		busy := false
		for _, s := range c.servers {
			busy = s.step() || busy
		}
		if !busy {
			return
		}
	}
	c.t.Fatal("the servers never come to rest")
}

func (c *cluster) wait(d time.Duration) {
	c.settle()
	for end := c.now.Mono + int64(d); c.now.Mono < end; c.settle() {
		next := end
		for _, s := range c.servers {
			if s.node != nil && s.wakeAt != 0 {
				next = min(next, s.wakeAt)
			}
		}
		c.now = event.Time{Mono: next, Wall: c.now.Wall + next - c.now.Mono}
	}
}

// sessionStream returns the replica of the session stream on a server, or nil.
func (s *server) sessionStream() (found *replica.Replica) {
	s.node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) {
		if named, isStream := r.Machine().(interface{ Name() string }); isStream && named.Name() == mqtt.StreamName {
			found = r
		}
	})
	return found
}

// leader returns the server that leads the session stream.
func (c *cluster) leader() *server {
	at := slices.IndexFunc(c.servers, func(s *server) bool { return s.node != nil && s.sessionStream() != nil && s.sessionStream().Serving() })
	if at < 0 {
		c.t.Fatalf("the session stream has no leader; the log has %q", c.logs)
	}
	return c.servers[at]
}

// open connects an endpoint to a server.
func (s *server) open(peer endpoint, kind auth.ConnType) ident.Conn {
	s.cluster.conns++
	id := s.cluster.conns
	s.peers[id] = peer
	s.node.Step(event.Input{Kind: event.Opened, Conn: id, ConnType: kind, Text: "127.0.0.1:5000"})
	return id
}
