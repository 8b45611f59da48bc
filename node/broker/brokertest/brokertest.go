// Package brokertest lets tests outside of node run brokers and join them into a cluster.
package brokertest

import (
	"weir/node/broker"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Server is a broker without JetStream or monitoring, whose clock stands still.
type Server struct {
	*broker.Broker
	step  step.Context
	peers *peers.Table
}

// New returns a server with the named accounts.
func New(config broker.Config, accounts []string) *Server {
	s := &Server{}
	s.step.Begin(event.Time{Mono: 1, Wall: 1e18}, 1e18)
	s.peers = peers.New(peers.Config{Log: s.step.Log, Buffer: func() []byte { return nil }, Take: s.take})
	s.Broker = broker.New(&s.step, s.peers, config)
	s.Attach(broker.Handlers{Scheduler: unobserved{}, Monitor: unobserved{}})
	for _, name := range accounts {
		s.Add(name, false)
	}
	s.Open()
	return s
}

// Connect begins a session with another server.
func (s *Server) Connect(other ident.Server) {
	s.PeerUp(s.peers.Begin(other, &peerwire.Hello{ID: other}, s.step.Mono))
}

// Receive takes frames that another server has put into its outputs.
func (s *Server) Receive(from ident.Server, frames []byte) {
	s.peers.Receive(s.peers.Get(from), frames, s.step.Mono)
}

// Flush returns what the server has for clients, other servers and its log.
func (s *Server) Flush() (out event.Outputs) {
	s.peers.Flush(&out)
	s.Finish(&out)
	s.step.Flush(&out)
	return out
}

func (s *Server) take(p *peers.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Interest:
		return s.Learn(p, f)
	case peerwire.Msg:
		s.Deliver(p, f)
	}
	return nil
}

// unobserved is a broker.Scheduler and a broker.Monitor that does nothing.
type unobserved struct{}

func (unobserved) Admit(string)                 {}
func (unobserved) ServerInfo() []byte           { return []byte("{}") }
func (unobserved) Serve(*broker.Account)        {}
func (unobserved) Opened()                      {}
func (unobserved) Connected(*session.Session)   {}
func (unobserved) Closed(*session.Session) bool { return false }
