package world

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/sim/internal/keyed"
	"weir/spec/ident"
	"weir/transport/wire"
)

// server is a node without JetStream and what its clients have received. Without readers the engine does everything.
type server struct {
	tb       testing.TB
	node     *node.Node
	readers  *readerPool
	parsers  map[ident.Conn]*wire.Parser
	received map[ident.Conn][]byte
	written  []event.Input
	direct   int // operations that did not need the engine
}

func newServer(tb testing.TB, seed uint64, reads bool) *server {
	s := &server{tb: tb, parsers: map[ident.Conn]*wire.Parser{}, received: map[ident.Conn][]byte{}}
	config := engine.Config{
		ServerID: "NTEST", ServerName: "test", Seed: 1, Boot: 1,
		Limits: engine.Limits{
			ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 1 << 20, Connections: 100, PingIntervalNanos: 120e9, PingsOut: 2,
		},
	}
	bound, err := auth.NewPermissions(auth.PermissionsConfig{
		Publish: auth.Rules{Allow: []string{"a.>", "b.*", "nobody"}, Deny: []string{"b.2"}}, Subscribe: auth.Rules{Deny: []string{"a.c"}},
	})
	if err != nil {
		tb.Fatal(err)
	}
	answers, err := auth.NewPermissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"a"}}, Responses: &auth.Responses{Max: 3, ExpiresNanos: -1}})
	if err != nil {
		tb.Fatal(err)
	}
	users := []auth.User{{Name: "free"}, {Name: "bound", Permissions: bound}, {Name: "answers", Permissions: answers}}
	if config.Auth, err = auth.New(auth.Config{Users: users, NoAuthUser: "free"}); err == nil {
		s.node, err = node.New(node.Env{Clock: (*fakeClock)(s), Network: (*fakeNetwork)(s)}, node.Config{Engine: config})
	}
	if err != nil {
		tb.Fatal(err)
	}
	if reads {
		s.readers = newReaderPool(readerServer{Node: s.node, Now: (*fakeClock)(s).Now, Send: (*fakeNetwork)(s).Send, Key: keyed.Key(seed), Life: 1})
	}
	return s
}

type fakeClock server

func (*fakeClock) Now() event.Time { return event.Time{Mono: 1e9, Wall: 1e18} }
func (*fakeClock) Wake(int64)      {}

type fakeNetwork server

func (n *fakeNetwork) Send(out []event.ConnOut) {
	for _, o := range out {
		n.received[o.Conn] = append(n.received[o.Conn], o.Bytes...)
		n.written = append(n.written, event.Input{Kind: event.Flushed, Conn: o.Conn, N: len(o.Bytes)})
	}
}
func (*fakeNetwork) SendPeers([]event.PeerOut)   {}
func (*fakeNetwork) Spare(dst [][]byte) [][]byte { return dst }

func (s *server) step(in ...event.Input) {
	var inputs []event.Input
	if s.readers != nil {
		inputs = s.readers.Drain(inputs)
	}
	inputs = append(append(inputs, s.written...), in...)
	s.written = nil
	s.node.StepAll(inputs)
}

func (s *server) open(id ident.Conn, connect string) {
	s.parsers[id] = wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20})
	s.step(event.Input{Kind: event.Opened, Conn: id, Text: "127.0.0.1:5000"})
	s.say(id, "CONNECT "+connect+"\r\n")
}

func (s *server) say(id ident.Conn, text string) {
	ops, _, err := s.parsers[id].Feed([]byte(text), nil)
	if err != nil {
		s.tb.Fatalf("%q: %v", text, err)
	}
	if s.readers != nil {
		n := s.readers.Route(id, ops)
		s.direct += n
		ops = ops[n:]
	}
	if len(ops) > 0 {
		s.step(event.Input{Kind: event.Ops, Conn: id, Ops: ops})
	}
}

// heard returns what each client received, in order per publisher; the server's own messages have no publisher.
func (s *server) heard() map[string][]string {
	heard := map[string][]string{}
	for id, data := range s.received { // order-free: each client has keys of its own, and groups one publisher at a time
		parser := wire.NewClientParser(wire.Limits{ControlLineBytes: 1 << 16, PayloadBytes: 1 << 20})
		var ops []wire.Op
		for len(data) > 0 {
			more, n, err := parser.Feed(data, nil)
			if err != nil {
				s.tb.Fatal(err)
			}
			ops, data = append(ops, more...), data[n:]
		}
		for i := range ops {
			op := &ops[i]
			from, _, _ := strings.Cut(string(op.Payload), " ")
			key := fmt.Sprintf("client %d from %s", id, from)
			text := fmt.Sprintf("%d %s %s %s %q %q %s", op.Kind, op.Subject, op.Sid, op.Reply, op.Header, op.Payload, op.Args)
			heard[key] = append(heard[key], text)
		}
	}
	return heard
}

// connects are the clients of the test, by what they say first.
var connects = []string{
	`{"verbose":false,"headers":true,"no_responders":true}`,
	`{"verbose":false,"headers":true}`,
	`{"verbose":false,"headers":true,"echo":false}`,
	`{"verbose":false,"headers":false}`,
	`{"verbose":true,"headers":true}`,
	`{"verbose":false,"pedantic":true,"headers":true}`,
	`{"verbose":false,"user":"bound","headers":true}`,
	`{"verbose":false,"user":"answers","headers":true}`,
}

// sentence is an operation of a client.
func sentence(r *rand.Rand, id ident.Conn, number int) string {
	sid := r.IntN(4)
	any := func(of ...string) string { return of[r.IntN(len(of))] }
	subject := any("a", "a.b", "a.c", "b.1", "b.2", "b.3", fmt.Sprintf("b.x%d", number), "nobody", "_GR_.x")
	body := fmt.Sprintf("%d %d", id, number)
	switch r.IntN(16) {
	case 0, 1:
		return fmt.Sprintf("SUB %s %d\r\n", any("a", "a.*", "a.>", ">", "b.*", "*.b", "b.2"), sid)
	case 2:
		return fmt.Sprintf("UNSUB %d\r\n", sid)
	case 3:
		return fmt.Sprintf("UNSUB %d %d\r\n", sid, 1+r.IntN(30))
	case 4:
		return "PING\r\n"
	case 5:
		return fmt.Sprintf("PUB %s %s %d\r\n%s\r\n", subject, any("a.c", "b.9", "_R_.1"), len(body), body)
	case 6:
		if id != 4 {
			header := any("NATS/1.0\r\nA: b\r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest: b.2\r\n\r\n")
			return fmt.Sprintf("HPUB %s %d %d\r\n%s%s\r\n", subject, len(header), len(header)+len(body), header, body)
		}
	}
	return fmt.Sprintf("PUB %s %d\r\n%s\r\n", subject, len(body), body)
}

// TestReadersDoWhatTheEngineDoes has the same clients say the same to a server with readers and to one without. Each client gets the same
// messages of each publisher in the same order, and monitoring shows the same.
func TestReadersDoWhatTheEngineDoes(t *testing.T) {
	direct := 0
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		with, without := newServer(t, seed, true), newServer(t, seed, false)
		both := func(do func(*server)) { do(with); do(without) }
		for i, connect := range connects {
			both(func(s *server) { s.open(ident.Conn(i+1), connect) })
		}
		for number := range 300 {
			id := ident.Conn(1 + r.IntN(len(connects)))
			text := ""
			for range 1 + r.IntN(5) {
				text += sentence(r, id, number)
			}
			both(func(s *server) { s.say(id, text) })
		}
		both(func(s *server) { s.step(); s.step() })
		if got, want := with.heard(), without.heard(); !reflect.DeepEqual(got, want) {
			for key := range want { // order-free: the first difference of each
				if !reflect.DeepEqual(got[key], want[key]) {
					t.Errorf("seed %d: %s: %q\nwant %q", seed, key, got[key], want[key])
				}
			}
			t.FailNow()
		}
		if got, want := with.shown(), without.shown(); got != want {
			t.Fatalf("seed %d: monitoring shows\n%s\nwant\n%s", seed, got, want)
		}
		direct += with.direct
	}
	if direct < 2_000 {
		t.Errorf("only %d operations did not need the engine", direct)
	}
}

// shown returns the monitoring data for clients, accounts and subscriptions.
func (s *server) shown() string {
	snapshot := s.node.Engine().Snapshot((*fakeClock)(s).Now(), monitor.Want{Connections: true, Subscriptions: true})
	// These counters differ: the engine also matches reply subjects for clients with permissions, and has its own subject cache.
	snapshot.Subscriptions.Matches, snapshot.Subscriptions.Hits = 0, 0
	for i := range snapshot.Tenants {
		snapshot.Tenants[i].Interest.Matches, snapshot.Tenants[i].Interest.Hits = 0, 0
	}
	text, err := json.MarshalIndent(snapshot, "", " ")
	if err != nil {
		s.tb.Fatal(err)
	}
	return string(text)
}

// TestGroupsGetEachMessageOnce has members of groups come and go while others publish.
func TestGroupsGetEachMessageOnce(t *testing.T) {
	s := newServer(t, 1, true)
	r := rand.New(rand.NewPCG(1, 1))
	for i := range 6 {
		s.open(ident.Conn(i+1), connects[1])
	}
	s.say(1, "SUB work.> group 1\r\n")
	const messages = 3000
	for number := range messages {
		if number%10 == 0 {
			s.say(ident.Conn(2+r.IntN(2)), []string{"SUB work.* group 1\r\n", "UNSUB 1\r\n"}[r.IntN(2)])
		}
		s.say(ident.Conn(4+r.IntN(3)), fmt.Sprintf("PUB work.%d 1\r\nm\r\n", number%20))
	}
	s.step()
	got, members := map[string]int{}, 0
	for key, all := range s.heard() { // order-free: counted
		if strings.HasSuffix(key, "from m") {
			got["m"] += len(all)
			members++
		}
	}
	if got["m"] != messages || members != 3 {
		t.Errorf("%d members got %d messages, want %d", members, got["m"], messages)
	}
}
