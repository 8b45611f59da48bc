package broker

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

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

// stage is a broker among fakes: clients that are a parser and a name, a JetStream that records its calls, and peers that only record the
// frames sent to them.
type stage struct {
	t       testing.TB
	broker  *Broker
	peers   *peers.Table
	step    step.Context
	clients map[ident.Conn]*actor
	log     []string
	// homes holds the home subscriptions announced to server 3, and whether each takes priority.
	homes map[string]bool
	// refuses makes JetStream reject everything; silent stops it from recording its calls.
	refuses, silent bool
}

// actor is a client.
type actor struct {
	name   string
	id     ident.Conn
	parser *wire.Parser
	unread int
	slow   bool // its bytes are not reported as written
	paused bool // its connection is not read
}

func newStage(t testing.TB, accounts []string) *stage {
	s := &stage{t: t, clients: map[ident.Conn]*actor{}, homes: map[string]bool{}}
	s.step.Begin(event.Time{Mono: 1e9, Wall: 1e18}, 1e18)
	s.peers = peers.New(peers.Config{Log: s.step.Log, Buffer: func() []byte { return s.broker.Buffer() }, Take: s.take})
	var users []auth.User
	for _, account := range append(accounts, "LATER") {
		if name, _, _ := strings.Cut(account, ":"); accounts[0] != "$G" { // whose clients need not log in
			users = append(users, auth.User{Name: name, Password: "x", Account: name})
		}
	}
	authenticator, err := auth.New(auth.Config{Users: users})
	if err != nil {
		t.Fatal(err)
	}
	s.broker = New(&s.step, s.peers, Config{
		Sessions: session.Config{
			Info: wire.Info{ServerID: "N1", ServerName: "n1", Headers: true, JetStream: true, Domain: "hub", Cluster: "c"},
			Auth: authenticator, Limits: wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}, PendingBytesMax: 4000,
			AuthTimeoutNanos: 2e9, PingIntervalNanos: 120e9, PingOutstandingMax: 2, SystemAccount: "SYS",
		},
		Connections: 10, Random: rand.NewPCG(1, 2), ClientURLs: []string{"10.0.0.1:4222"},
	})
	s.broker.Attach(Handlers{JetStream: bridge.JetStream{Streams: s, Requests: s, Listeners: s}, Cluster: s, Scheduler: s, Monitor: s})
	for _, account := range accounts {
		name, streams := strings.CutSuffix(account, ":streams")
		s.broker.Add(name, streams)
	}
	s.broker.Open()
	return s
}

func (s *stage) say(format string, args ...any) {
	s.takeLog()
	s.log = append(s.log, fmt.Sprintf(format, args...))
}

// takeLog writes down what the server has logged.
func (s *stage) takeLog() {
	var out event.Outputs
	s.step.Flush(&out)
	for _, line := range out.Logs {
		s.log = append(s.log, "log: "+line.Text)
	}
}

// client returns the client of a name, nil if none is connected.
func (s *stage) client(name string) *actor {
	for _, c := range s.clients { // order-free: names are unique
		if c.name == name {
			return c
		}
	}
	return nil
}

// open connects a client that has not sent anything yet.
func (s *stage) open(name string) *actor {
	c := &actor{name: name, id: ident.Conn(len(s.clients) + 1), parser: wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20})}
	s.clients[c.id] = c
	s.broker.Step(&event.Input{Kind: event.Opened, Conn: c.id, Text: "10.0.0.9:5000"})
	return c
}

// connect logs a client in to an account, with no_responders enabled.
func (s *stage) connect(name, account string) *actor {
	c := s.open(name)
	s.send(c, `CONNECT {"verbose":false,"headers":true,"no_responders":true,"protocol":1,"user":"`+account+`","pass":"x"}`+"\r\n")
	return c
}

func (s *stage) send(c *actor, text string) {
	ops, used, err := c.parser.Feed([]byte(text), nil)
	if err != nil || used != len(text) {
		s.t.Fatalf("parse %q: %d bytes, %v", text, used, err)
	}
	s.broker.Step(&event.Input{Kind: event.Ops, Conn: c.id, Ops: ops})
}

// finish ends a step and flushes all output.
func (s *stage) finish() {
	s.broker.Tick()
	s.broker.TellInterest()
	var out event.Outputs
	s.peers.Flush(&out)
	s.broker.Finish(&out)
	s.takeLog()
	for _, o := range out.Conns {
		s.receive(s.clients[o.Conn], &o)
	}
	for _, o := range out.Peers {
		s.carry(o.To, o.Frames)
	}
	for _, c := range out.Claims {
		s.say("the owner is asked %s, reply %s", c.Subject, c.Reply)
	}
}

// receive writes down what a client gets, without INFO, which session has tests for.
func (s *stage) receive(c *actor, out *event.ConnOut) {
	text := string(out.Bytes)
	for text != "" {
		line, rest, _ := strings.Cut(text, "\r\n")
		if strings.HasPrefix(line, "MSG ") || strings.HasPrefix(line, "HMSG ") {
			fields := strings.Fields(line)
			var size int
			if _, err := fmt.Sscan(fields[len(fields)-1], &size); err != nil {
				s.t.Fatal(err)
			}
			line += fmt.Sprintf(" %q", rest[:size])
			rest = rest[size+2:]
		}
		if text = rest; strings.HasPrefix(line, "INFO ") {
			if _, urls, found := strings.Cut(line, `"connect_urls":`); found {
				s.say("%s <- INFO with %s", c.name, urls[:strings.Index(urls, "]")+1])
			}
			continue
		}
		s.say("%s <- %s", c.name, line)
	}
	switch {
	case out.Reading == event.Paused:
		c.paused = true
		s.say("%s is not read", c.name)
	case out.Reading == event.Resumed:
		c.paused = false
		s.say("%s is read again", c.name)
	}
	if out.Close {
		s.say("%s is closed: %v", c.name, out.Reason)
		s.broker.Step(&event.Input{Kind: event.Closed, Conn: c.id, Reason: out.Reason})
		return
	}
	if c.unread += len(out.Bytes); !c.slow {
		s.broker.Step(&event.Input{Kind: event.Flushed, Conn: c.id, N: c.unread})
		c.unread = 0
	}
}

// carry writes down the frames for another server.
func (s *stage) carry(to ident.Server, frames []byte) {
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		var f peerwire.Frame
		if err == nil {
			err = peerwire.Parse(frame, &f)
		}
		if err != nil {
			s.t.Fatal(err)
		}
		frames = rest
		switch f.Kind {
		case peerwire.Interest:
			if key := string(f.Account) + " " + string(f.Subject); to == 3 && string(f.Queue) == subs.HomeGroup {
				if s.homes[key] = f.Interest.Marks != 0; f.Interest.Count == 0 {
					delete(s.homes, key)
				}
			}
			if !strings.HasPrefix(string(f.Subject), "$") && !strings.HasPrefix(string(f.Subject), "_R_.") { // those of the server itself
				s.say("server %d <- interest in %s %s %s: %d", to, f.Account, f.Subject, f.Queue, f.Interest.Count)
			}
		case peerwire.Msg:
			s.say("server %d <- %s %s %q", to, f.Account, f.Subject, f.Payload)
		}
	}
}

func (s *stage) take(p *peers.Peer, f *peerwire.Frame) error {
	if f.Kind == peerwire.Interest {
		return s.broker.Learn(p, f)
	}
	s.peers.Passed(p, f)
	s.broker.Deliver(p, f)
	return nil
}

// The methods below implement the Handlers.

func (s *stage) Admit(string)                          {}
func (s *stage) FlushPeer(_ ident.Server, done func()) { done() }
func (s *stage) Serve(*Account)                        {}
func (s *stage) Opened()                               {}
func (s *stage) Connected(c *session.Session)          { s.say("%s has connected", s.clients[c.ID()].name) }
func (s *stage) Closed(c *session.Session) bool {
	s.say("%s is gone", s.clients[c.ID()].name)
	return c.Closed() == wire.SlowConsumerPendingBytes
}

func (s *stage) Untaken(*subs.Message) {}

func (s *stage) Captured(stream ident.Group, m *subs.Message) bool {
	if !s.silent {
		s.say("stream %d <- %s %q reply %s", stream, m.Subject, m.Payload, m.Reply)
	}
	return !s.refuses
}

func (s *stage) Requested(account uint64, m *subs.Message) bool {
	s.say("JetStream of %s <- %s %q reply %s", s.broker.accounts[account].Name(), m.Subject, m.Payload, m.Reply)
	return !s.refuses
}

func (s *stage) Heard(token uint64, m *subs.Message) bool {
	s.say("listener %d <- %s %q", token, m.Subject, m.Payload)
	return true
}

func (s *stage) InterestChanged(token uint64, interested bool) {
	s.say("watch %d: %v", token, interested)
}

func (s *stage) ServerInfo() []byte { return []byte("{}") }

func (s *stage) Relay(string, ident.Group, *subs.Message) bool { return false }
