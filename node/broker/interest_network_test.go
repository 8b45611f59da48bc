package broker

import (
	"fmt"
	"math/rand/v2"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// interestNetwork is a few servers, each with an account A. A link between two of them carries frames when the network is quiet.
type interestNetwork struct {
	servers map[string]*interestServer
	order   []*interestServer
	log     []string
}

// interestServer is one of them; its subscriptions write down what they get.
type interestServer struct {
	Cluster   // nil: only FlushPeer is called
	step      step.Context
	network   *interestNetwork
	name      string
	id        ident.Server
	jetStream bool
	table     *peers.Table
	exchange  *exchange
	routes    *subs.Table
	subs      map[string]*subs.Sub
	homes     map[string]homeCount
	waiting   []func() // for servers to have dealt with everything
}

func newInterestNetwork() *interestNetwork {
	return &interestNetwork{servers: map[string]*interestServer{}}
}

func (w *interestNetwork) open(name string, jetStream bool) {
	s := &interestServer{network: w, name: name, id: ident.Server(len(w.order) + 1), jetStream: jetStream, subs: map[string]*subs.Sub{}, homes: map[string]homeCount{}}
	s.table = peers.New(peers.Config{Log: s.step.Log, Buffer: func() []byte { return nil }, Take: s.take})
	s.exchange = newExchange(&s.step, s.table, nil)
	s.routes = subs.NewTable(rand.NewPCG(1, uint64(s.id)))
	s.exchange.join("A", s.routes)
	w.servers[name] = s
	w.order = append(w.order, s)
}

func (w *interestNetwork) link(a, b *interestServer) {
	for _, side := range [][2]*interestServer{{a, b}, {b, a}} {
		s, other := side[0], side[1]
		p := s.table.Begin(other.id, &peerwire.Hello{Name: other.name, JetStream: other.jetStream}, 1)
		s.exchange.announceAll(p, s)
		if s.jetStream && !other.jetStream {
			s.exchange.announceHomes(p, s.eachHome)
		}
	}
}

func (w *interestNetwork) cut(a, b *interestServer) {
	for _, side := range [][2]*interestServer{{a, b}, {b, a}} {
		p := side[0].table.Get(side[1].id)
		side[0].table.End(p)
		side[0].exchange.forget(p)
	}
}

// drain delivers frames until none are left.
func (w *interestNetwork) drain() {
	for busy := true; busy; {
		busy = false
		for _, s := range w.order {
			var out event.Outputs
			s.table.Flush(&out)
			s.step.Flush(&out)
			for _, line := range out.Logs {
				s.say("log: %s", line.Text)
			}
			for _, o := range out.Peers {
				busy = true
				to := w.order[o.To-1]
				if p := to.table.Get(s.id); p != nil {
					to.table.Receive(p, o.Frames, 1)
				}
			}
			due := s.waiting
			s.waiting = nil // the callbacks may wait again
			for _, done := range due {
				busy = true
				done()
			}
		}
	}
}

func (s *interestServer) take(p *peers.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Interest:
		_, err := s.exchange.learn(p, f)
		return err
	case peerwire.Msg:
		s.table.Passed(p, f)
		s.exchange.deliver(p, f)
	case peerwire.Taken:
		return s.table.Taken(p, f)
	}
	return nil
}

// Deliver writes down what a subscription gets.
func (s *interestServer) Deliver(sub *subs.Sub, m *subs.Message) bool {
	kind := "client"
	if sub.Home {
		kind = "JetStream"
	}
	s.say("%s on %s %s gets %s", kind, sub.Pattern, sub.Queue, m.Subject)
	return true
}

func (s *interestServer) say(format string, args ...any) {
	s.network.log = append(s.network.log, s.name+": "+fmt.Sprintf(format, args...))
}

func (s *interestServer) FlushPeer(_ ident.Server, done func()) { s.waiting = append(s.waiting, done) }
func (s *interestServer) eachHome(add func(string, string, homeCount)) {
	for pattern, h := range s.homes { // order-free: sorted before they are announced
		add("A", pattern, h)
	}
}
