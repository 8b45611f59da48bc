package broker

import (
	"math/rand/v2"

	"weir/node/auth"
	"weir/node/broker/bridge"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/wire"
)

// server is a server without JetStream: a broker and its peer sessions.
type server struct {
	network *network
	broker  *Broker
	peers   *peers.Table
	hello   peerwire.Hello
	step    step.Context
	// flushing holds the callbacks that wait for a peer's answer, by query number.
	flushing map[uint64]flushing
	flushes  uint64
}

type flushing struct {
	server ident.Server
	done   func()
}

func newServer(w *network, at int, url string, authenticator *auth.Authenticator) *server {
	s := &server{network: w, flushing: map[uint64]flushing{}, hello: peerwire.Hello{ID: serverID(at), ClientURLs: []string{url}}}
	s.peers = peers.New(peers.Config{Log: s.step.Log, Buffer: func() []byte { return s.broker.Buffer() }, Take: s.take})
	s.broker = New(&s.step, s.peers, Config{
		Sessions: session.Config{
			Info: wire.Info{ServerID: "N", ServerName: "n", Proto: 1, Headers: true, Cluster: "C"}, Auth: authenticator,
			Limits: wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}, PendingBytesMax: 64 << 20,
			AuthTimeoutNanos: 2e9, PingIntervalNanos: 120e9, PingOutstandingMax: 2, SystemAccount: "SYS",
		},
		Connections: 100, Random: rand.NewPCG(uint64(at), 1), ClientURLs: []string{url},
	})
	s.broker.Attach(Handlers{JetStream: bridge.JetStream{Streams: s, Requests: s, Listeners: s}, Cluster: s, Scheduler: s, Monitor: s})
	for _, name := range []string{"A", "B", "SYS"} {
		s.broker.Add(name, false)
	}
	s.broker.Open()
	return s
}

// Step takes an input about clients or other servers.
func (s *server) Step(in *event.Input) {
	s.step.Begin(s.network.now, s.network.now.Wall)
	p := s.peers.Get(in.Peer)
	switch in.Kind {
	case event.PeerUp:
		if p != nil {
			s.end(p)
		}
		s.broker.PeerUp(s.peers.Begin(in.Peer, in.Hello, s.network.now.Mono))
	case event.PeerDown:
		if p != nil {
			s.end(p)
		}
	case event.FromPeer:
		if p != nil {
			s.peers.Receive(p, in.Frames, s.network.now.Mono)
		}
	default:
		s.broker.Step(in)
	}
}

// end ends the session with another server, of which nothing is expected any more.
func (s *server) end(p *peers.Peer) {
	s.peers.End(p)
	s.broker.PeerDown(p)
	for token := range s.flushes + 1 {
		if w, waits := s.flushing[token]; waits && w.server == p.ID {
			delete(s.flushing, token)
			w.done()
		}
	}
}

// Finish hands out what the step has for clients and other servers.
func (s *server) Finish(out *event.Outputs) {
	s.step.Begin(s.network.now, s.network.now.Wall)
	s.broker.Tick()
	s.peers.Flush(out)
	s.broker.Finish(out)
	s.step.Flush(out)
}

func (s *server) take(p *peers.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Interest:
		return s.broker.Learn(p, f)
	case peerwire.Msg:
		s.peers.Passed(p, f)
		s.broker.Deliver(p, f)
	case peerwire.Taken:
		return s.peers.Taken(p, f)
	case peerwire.Ask:
		s.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Answer, Token: f.Token})
	case peerwire.Answer:
		if w, waits := s.flushing[f.Token]; waits {
			delete(s.flushing, f.Token)
			w.done()
		}
	}
	return nil
}

// The methods below implement the Handlers.

// FlushPeer makes a round trip to the peer, which handles frames in order.
func (s *server) FlushPeer(id ident.Server, done func()) {
	s.flushes++
	s.flushing[s.flushes] = flushing{id, done}
	s.peers.Send(id, &peerwire.Frame{Kind: peerwire.Ask, Token: s.flushes})
}

// Serve subscribes each server to the discovery subject.
func (s *server) Serve(a *Account) {
	a.routes.Subscribe(&subs.Sub{Receiver: (*finder)(s), Pattern: "find.servers"})
}

type finder server

func (f *finder) Deliver(_ *subs.Sub, m *subs.Message) bool {
	f.broker.named["SYS"].Send(m.Reply, nil, []byte(f.hello.ClientURLs[0]))
	return true
}

func (s *server) Admit(string)                 {}
func (s *server) Opened()                      {}
func (s *server) Connected(*session.Session)   {}
func (s *server) Closed(*session.Session) bool { return false }
func (s *server) Untaken(*subs.Message)        {}

func (s *server) Captured(ident.Group, *subs.Message) bool { return false }
func (s *server) Requested(uint64, *subs.Message) bool     { return false }
func (s *server) Heard(uint64, *subs.Message) bool         { return false }
func (s *server) InterestChanged(uint64, bool)             {}
func (s *server) ServerInfo() []byte                       { return []byte("{}") }

func (s *server) Relay(string, ident.Group, *subs.Message) bool { return false }
