package exports

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// stage is two accounts, of which one asks the other, and a clock.
type stage struct {
	t            *testing.T
	random       *rand.PCG
	step         step.Context
	asks, serves *subs.Table
	services     *Services
}

func (s *stage) Describe(client ident.Conn, share bool) []byte {
	return fmt.Appendf(nil, `{"id":%d,"all":%t}`, client, share)
}

func newStage(t *testing.T, e Export) *stage {
	s := &stage{t: t, random: rand.NewPCG(1, 2)}
	s.asks, s.serves = subs.NewTable(s.random), subs.NewTable(s.random)
	s.services = NewServices(&s.step, s.random, s.Describe, func(ident.Conn) subs.Sender { return nil })
	names, err := subject.NewRenaming("help.*", "ask.$1")
	if err != nil {
		t.Fatal(err)
	}
	s.services.Import(s.asks, names, false, Provider{Routes: s.serves, Export: e})
	return s
}

// taker notes what it gets and then does something.
type taker struct {
	got  []string
	then func(m *subs.Message)
}

func (r *taker) Deliver(_ *subs.Sub, m *subs.Message) bool {
	r.got = append(r.got, strings.TrimSpace(fmt.Sprintf("%s %s", m.Subject, m.Payload)))
	if r.then != nil {
		r.then(m)
	}
	return true
}

func (s *stage) listen(table *subs.Table, pattern string, then func(m *subs.Message)) *taker {
	r := &taker{then: then}
	table.Subscribe(&subs.Sub{Conn: 7, Receiver: r, Pattern: pattern})
	return r
}

func publish(table *subs.Table, to, reply, payload string) int {
	return table.Route([]byte(to), &subs.Message{From: 3, Subject: []byte(to), Reply: []byte(reply), Payload: []byte(payload)})
}

func TestRequestsAreAnswered(t *testing.T) {
	for _, c := range []struct {
		responses Responses
		answers   []string
		want      int
	}{
		{Single, []string{"1", "2"}, 1}, {Streamed, []string{"1", "", "2"}, 3}, {Chunked, []string{"1", "", "2"}, 2},
	} {
		s := newStage(t, Export{Kind: Service, Subject: "help.*", Responses: c.responses})
		service := s.listen(s.serves, "help.>", func(m *subs.Message) {
			if !strings.HasPrefix(string(m.Reply), ReplyPrefix) || !strings.Contains(string(m.Header), `Nats-Request-Info: {"id":3,"all":false}`) {
				t.Errorf("the service gets reply %q and header %q", m.Reply, m.Header)
			}
			for _, answer := range c.answers {
				publish(s.serves, string(m.Reply), "", answer)
			}
		})
		client := s.listen(s.asks, "inbox.*", nil)
		if publish(s.asks, "ask.me", "inbox.1", "?") != 1 || len(service.got) != 1 || service.got[0] != "help.me ?" {
			t.Fatalf("%v: the service got %v", c.responses, service.got)
		}
		if len(client.got) != c.want || client.got[0] != "inbox.1 1" {
			t.Errorf("%v: the client got %v, want %d", c.responses, client.got, c.want)
		}
	}
}

func TestAnswersAreWaitedForWithinBounds(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*", ThresholdNanos: 10})
	var replies []string
	s.listen(s.serves, "help.>", func(m *subs.Message) { replies = append(replies, string(m.Reply)) })
	client := s.listen(s.asks, "inbox.*", nil)
	publish(s.asks, "ask.me", "inbox.1", "")
	s.step.Mono = 10
	if publish(s.serves, replies[0], "", "late"); len(client.got) > 0 {
		t.Errorf("an answer after the threshold is delivered: %v", client.got)
	}
	for range ResponsesMax + 1 {
		publish(s.asks, "ask.me", "inbox.2", "")
	}
	if n := len(s.services.pending); n != ResponsesMax {
		t.Errorf("%d answers are waited for", n)
	}
	if n := s.step.Limits.Total(limits.ServiceResponses); n != 1 {
		t.Errorf("the limit was reported %d times", n)
	}
	publish(s.serves, replies[1], "", "the oldest")
	publish(s.serves, replies[2], "", "the next")
	if len(client.got) != 1 || client.got[0] != "inbox.2 the next" {
		t.Errorf("the client got %v", client.got)
	}
}

func TestMissingServiceGivesNoResponders(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*"})
	if s.asks.HasInterest([]byte("ask.me")) || publish(s.asks, "ask.me", "inbox.1", "") != 0 || len(s.services.pending) != 0 {
		t.Error("a request without a service is taken")
	}
	var reply []byte
	s.listen(s.serves, "help.>", func(m *subs.Message) { reply = m.Reply })
	if !s.asks.HasInterest([]byte("ask.me")) {
		t.Error("a service that listens is not seen")
	}
	publish(s.asks, "ask.me", "inbox.1", "")
	if s.serves.HasInterest(reply) {
		t.Error("somebody is said to wait for an answer, but the client does not listen")
	}
	s.listen(s.asks, "inbox.1", nil)
	if !s.serves.HasInterest(reply) {
		t.Error("nobody is said to wait for the answer")
	}
}

func TestServicesMayAskBack(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*"})
	s.listen(s.serves, "help.>", func(m *subs.Message) { publish(s.serves, string(m.Reply), "more", "which?") })
	more := s.listen(s.serves, "more", nil)
	s.listen(s.asks, "inbox.*", func(m *subs.Message) { publish(s.asks, string(m.Reply), "", "this") })
	if publish(s.asks, "ask.me", "inbox.1", ""); len(more.got) != 1 || more.got[0] != "more this" {
		t.Errorf("the service got %v", more.got)
	}
}

func TestOnlyTheExporterResponds(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*"})
	other := subs.NewTable(s.random)
	s.services.listen(other)
	s.listen(s.serves, "help.>", func(m *subs.Message) {
		publish(other, string(m.Reply), "", "forged")
		publish(s.serves, string(m.Reply), "", "genuine")
	})
	client := s.listen(s.asks, "inbox.*", nil)
	if publish(s.asks, "ask.me", "inbox.1", ""); len(client.got) != 1 || client.got[0] != "inbox.1 genuine" {
		t.Errorf("the client got %v", client.got)
	}
}

func TestRequestInfoCannotBeForged(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*"})
	service := s.listen(s.serves, "help.>", func(m *subs.Message) {
		if strings.Contains(string(m.Header), "ADMIN") {
			t.Errorf("the service got %q", m.Header)
		}
	})
	// From a client, from the server, and a response of another service that is addressed to the import.
	for _, m := range []subs.Message{{From: 3}, {}, {From: 3, Imported: true}} {
		m.Subject, m.Header = []byte("ask.me"), []byte("NATS/1.0\r\nNats-Request-Info: {\"acc\":\"ADMIN\"}\r\n\r\n")
		s.asks.Route(m.Subject, &m)
	}
	if len(service.got) != 3 {
		t.Errorf("the service got %v", service.got)
	}
}

func TestTimeoutIsReportedWithoutFurtherTraffic(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*", ThresholdNanos: 1e9, Latency: &Latency{Subject: "lat", Percent: 100}})
	s.listen(s.serves, "help.>", nil)
	events := s.listen(s.serves, "lat", nil)
	publish(s.asks, "ask.me", "inbox.1", "")
	s.step.Mono = s.services.Deadline()
	s.services.Tick(s.step.Mono)
	if s.step.Mono != 1e9 || len(events.got) != 1 || !strings.Contains(events.got[0], `"status":504`) || s.services.Deadline() != 0 {
		t.Errorf("at %d: events %v, next deadline %d", s.step.Mono, events.got, s.services.Deadline())
	}
}

// TestBranchingChainsAreBounded builds a chain that doubles a request 40 times.
func TestBranchingChainsAreBounded(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*"})
	names, err := subject.NewRenaming("x", "x")
	if err != nil {
		t.Fatal(err)
	}
	last := s.asks
	for range 40 {
		next := subs.NewTable(s.random)
		s.services.Import(last, names, false, Provider{Routes: next})
		s.services.Import(last, names, false, Provider{Routes: next})
		last = next
	}
	if s.asks.HasInterest([]byte("x")) {
		t.Error("interest without a subscription")
	}
	end := s.listen(last, "x", nil)
	if publish(s.asks, "x", "", ""); len(end.got) == 0 || len(end.got) > 2*CrossingsMax {
		t.Errorf("%d copies arrived", len(end.got))
	}
	if n := s.step.Limits.Total(limits.ServiceChain); n == 0 {
		t.Errorf("the limit was reported %d times", n)
	}
}

// TestResponderIsNotTakenForARequester names another import as the reply subject, so that the response becomes a request to it.
func TestResponderIsNotTakenForARequester(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*"})
	var replies, headers []string
	s.listen(s.serves, "help.>", func(m *subs.Message) {
		replies, headers = append(replies, string(m.Reply)), append(headers, string(m.Header))
	})
	publish(s.asks, "ask.echo", "ask.bank", "pay")
	publish(s.serves, replies[0], "", "pay")
	if len(headers) != 2 || headers[1] != "" {
		t.Errorf("the services get the headers %q", headers)
	}
}
