package broker

import (
	"slices"
	"strings"
	"testing"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/transport/wire"
)

// crowd is subscriptions that count their messages.
type crowd struct{ got []string }

func (c *crowd) Deliver(_ *subs.Sub, m *subs.Message) bool {
	c.got = append(c.got, string(m.Payload))
	return true
}

// gather subscribes a crowd that is too large for one step.
func (s *stage) gather(account, subject string) *crowd {
	c := &crowd{}
	for range subs.FanoutMax + 1 {
		s.broker.named[account].routes.Subscribe(&subs.Sub{Conn: 99, Receiver: c, Pattern: subject})
	}
	return c
}

// drainBacklog runs steps until no client has a backlog.
func (s *stage) drainBacklog() {
	for s.broker.Busy() {
		s.step.Mono = s.broker.Deadline()
		s.finish()
	}
}

// A message for very many subscriptions takes several steps. The client's later operations wait, and so does its close.
func TestMessagesToManyKeepTheirOrder(t *testing.T) {
	s := newStage(t, []string{"A", "SYS"})
	crowd := s.gather("A", "all")
	alice, bob := s.connect("alice", "A"), s.connect("bob", "A")
	s.send(bob, "SUB next 1\r\n")
	s.log = nil
	s.send(alice, "PUB all 1\r\n1\r\nPUB next 1\r\nx\r\nPUB all 1\r\n2\r\n")
	s.broker.Step(&event.Input{Kind: event.Closed, Conn: alice.id, Reason: wire.ClientClosed})
	s.finish()
	if len(crowd.got) > subs.FanoutMax || strings.Join(s.log, "\n") != "alice is not read" {
		t.Errorf("in the first step %d subscriptions got the message, and %q", len(crowd.got), s.log)
	}
	s.send(bob, "PUB all 1\r\n3\r\n") // others are served meanwhile
	s.drainBacklog()
	count, turned := map[string]int{}, 0
	for i, body := range crowd.got {
		if count[body]++; body == "2" && count["1"] <= subs.FanoutMax {
			t.Fatalf("message 2 is number %d, before all of message 1 had arrived", i)
		}
		if i > 0 && crowd.got[i-1] != body {
			turned++
		}
	}
	for _, body := range []string{"1", "2", "3"} {
		if count[body] != subs.FanoutMax+1 {
			t.Errorf("message %s came to %d subscriptions", body, count[body])
		}
	}
	if turned < 3 {
		t.Errorf("clients do not take turns: the message changed %d times", turned)
	}
	if s.broker.Session(alice.id) != nil || s.log[len(s.log)-1] != "alice is gone" {
		t.Errorf("at the end %q", s.log)
	}
}

// The monitor learns of a client that logs in while what it has sent before is still on its way.
func TestClientsThatLogInBehindABacklogAreReported(t *testing.T) {
	s := newStage(t, []string{"$G", "SYS"})
	s.gather("$G", "all")
	s.send(s.open("alice"), "PUB all 1\r\n1\r\nCONNECT {\"verbose\":false}\r\n")
	s.drainBacklog()
	if !slices.Contains(s.log, "alice has connected") {
		t.Errorf("the log has %q", s.log)
	}
}
