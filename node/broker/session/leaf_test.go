package session

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/model/subject"
	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/transport/wire"
)

// end is one server of a link, with the session that is its side of it.
type end struct {
	*broker
	session *Session
	parser  *wire.Parser
	got     []string
}

func newEnd(t *testing.T, name string, uplink *event.Uplink) *end {
	t.Helper()
	e := &end{broker: newBroker()}
	e.Table(auth.GlobalAccount).Leafs.Start()
	authenticator, err := auth.New(auth.Config{})
	if err != nil {
		t.Fatal(err)
	}
	config := &Config{
		Info: wire.Info{ServerID: name, ServerName: name, Headers: true, Domain: name}, Auth: authenticator, PendingBytesMax: 1 << 20,
		Limits: wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}, PingIntervalNanos: 1e9, PingOutstandingMax: 2, AuthTimeoutNanos: 1e9,
	}
	e.parser = wire.NewLeafParser(config.Limits)
	e.session = New(Params{ID: 99, Way: auth.LeafNode, Uplink: uplink, Nonce: "n"}, config, &e.broker.step, e.broker)
	return e
}

// take hands the other side what waits for it, and reports whether there was anything.
func (e *end) take(t *testing.T, from *end) bool {
	t.Helper()
	out := takeWhole(from.session)
	from.session.Flushed(len(out.Bytes))
	for rest := out.Bytes; len(rest) > 0; {
		ops, n, err := e.parser.Feed(rest, nil)
		if err != nil {
			t.Fatalf("%v in %q", err, rest)
		}
		for i := range ops {
			e.session.Handle(&ops[i])
		}
		rest = rest[n:]
	}
	return len(out.Bytes) > 0
}

func settle(t *testing.T, hub, leaf *end) {
	t.Helper()
	for leaf.take(t, hub) || hub.take(t, leaf) {
	}
}

// Deliver implements subs.Receiver for the clients of a server.
func (e *end) Deliver(sub *subs.Sub, m *subs.Message) bool {
	e.got = append(e.got, fmt.Sprintf("%s %s %s", sub.Sid, m.Subject, m.Payload))
	return true
}

// TestTimeOfLeafNodesBeginsBehindTheHandshake has a leaf node be slow with its TLS handshake, and then stay silent. An error sent during
// the handshake would be mistaken for a part of it.
func TestTimeOfLeafNodesBeginsBehindTheHandshake(t *testing.T) {
	e := newEnd(t, "hub", nil)
	s := New(Params{ID: 7, Way: auth.LeafNode, Nonce: "n", Start: event.TLSAfterInfo}, e.session.config, &e.broker.step, e.broker)
	tick := func(seconds int64) wire.Reason {
		e.step.Mono += seconds * 1e9
		s.Tick()
		return s.Closed()
	}
	if reason := tick(3); reason != 0 {
		t.Errorf("it is closed during the handshake: %v", reason)
	}
	s.Secured(&event.TLS{}, nil)
	if reason := tick(1); reason != wire.AuthenticationTimeout {
		t.Errorf("it is closed afterwards: %v", reason)
	}
}

// TestLinkedServersShareWhatIsPublished has clients of a hub and its leaf node subscribe and publish at random. Each plain subscription and
// each queue group gets each message once.
func TestLinkedServersShareWhatIsPublished(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 5))
		hub, leaf := newEnd(t, "HUB", nil), newEnd(t, "LEAF", &event.Uplink{Account: auth.GlobalAccount})
		ends := []*end{hub, leaf}
		var all []*subs.Sub
		at := map[*subs.Sub]*end{}
		for step := range 40 {
			if step == 5 {
				settle(t, hub, leaf)
			}
			e := ends[random.IntN(2)]
			if len(all) > 0 && random.IntN(4) == 0 {
				i := random.IntN(len(all))
				at[all[i]].Table(auth.GlobalAccount).Unsubscribe(all[i])
				all = slices.Delete(all, i, i+1)
			} else if random.IntN(2) == 0 {
				s := &subs.Sub{Conn: 1, Receiver: e, Pattern: []string{"a", "*", "b.>", ">"}[random.IntN(4)], Queue: []string{"", "", "q", "r"}[random.IntN(4)]}
				s.Sid = []byte(fmt.Sprint(step))
				all, at[s] = append(all, s), e
				e.Table(auth.GlobalAccount).Subscribe(s)
			}
			if step <= 5 {
				continue
			}
			settle(t, hub, leaf)
			hub.got, leaf.got = nil, nil
			to := []string{"a", "b.c", "c"}[random.IntN(3)]
			e.Table(auth.GlobalAccount).Route([]byte(to), &subs.Message{From: 2, Subject: []byte(to), Payload: []byte("x")})
			settle(t, hub, leaf)
			checkShared(t, seed, to, all, slices.Concat(hub.got, leaf.got))
		}
	}
}

func checkShared(t *testing.T, seed uint64, to string, all []*subs.Sub, got []string) {
	t.Helper()
	groups := map[string]int{}
	for _, s := range all {
		if !subject.Matches(to, s.Pattern) {
			continue
		}
		times := 0
		for _, line := range got {
			if strings.HasPrefix(line, string(s.Sid)+" ") {
				times++
			}
		}
		if s.Queue == "" && times != 1 {
			t.Fatalf("seed %d: subscription %s to %s got %s %d times", seed, s.Sid, s.Pattern, to, times)
		}
		if s.Queue != "" {
			groups[s.Queue] += times
		}
	}
	for name, times := range groups {
		if times != 1 {
			t.Fatalf("seed %d: %d members of group %s got %s", seed, times, name, to)
		}
	}
}

func TestALoopOfLinksIsClosed(t *testing.T) {
	hub, leaf := newEnd(t, "SAME", nil), newEnd(t, "SAME", &event.Uplink{Account: auth.GlobalAccount})
	hub.take(t, leaf)
	for range 6 {
		if out := hub.session.Take(); len(out.Bytes) > 0 {
			ops, _, _ := leaf.parser.Feed(out.Bytes, nil)
			for i := range ops {
				leaf.session.Handle(&ops[i])
			}
		}
		if out := leaf.session.Take(); len(out.Bytes) > 0 {
			ops, _, _ := hub.parser.Feed(out.Bytes, nil)
			for i := range ops {
				hub.session.Handle(&ops[i])
			}
		}
	}
	if hub.session.Closed() == 0 && leaf.session.Closed() == 0 {
		t.Error("a server is linked to itself")
	}
}

func TestLeafNodeMustIdentifyItself(t *testing.T) {
	hub := newEnd(t, "HUB", nil)
	if out := hub.session.Take(); !out.Gate || !strings.Contains(string(out.Bytes), `"info_on_connect":true`) {
		t.Errorf("a leaf node is greeted by %+v %s", out, out.Bytes)
	}
	hub.session.Handle(&wire.Op{Kind: wire.KindSub, Subject: []byte("a"), Sid: []byte("a")})
	if hub.session.Closed() != wire.AuthenticationFailure {
		t.Errorf("interest before CONNECT: %v", hub.session.Closed())
	}
	client := newEnd(t, "HUB", nil)
	client.session.Handle(&wire.Op{Kind: wire.KindConnect, Args: []byte(`{"lang":"go","user":"x"}`)})
	if client.session.Closed() == 0 {
		t.Error("a client is taken for a leaf node")
	}
	choosy := newEnd(t, "HUB", nil)
	choosy.session.Handle(&wire.Op{Kind: wire.KindConnect, Args: []byte(`{"deny_pub":["x"` + strings.Repeat(`,"x"`, deniedMax) + `]}`)})
	if choosy.session.Closed() == 0 {
		t.Error("each message is held against any number of patterns")
	}
}

func TestHubWithoutCompressionTakesNoINFOBeforeCONNECT(t *testing.T) {
	hub := newEnd(t, "HUB", nil)
	hub.session.leaf.compression.Mode = wire.CompressionOff
	hub.session.Handle(&wire.Op{Kind: wire.KindInfo, Args: []byte(`{}`)})
	if hub.session.Closed() != wire.AuthenticationFailure {
		t.Errorf("the connection ends with %v", hub.session.Closed())
	}
}

func TestDeflatedWebSocketIsOfferedNoCompression(t *testing.T) {
	for _, deflated := range []bool{false, true} {
		e := newEnd(t, "HUB", nil)
		s := New(Params{ID: 7, Way: auth.WebSocket, Nonce: "n", Start: event.TLSFirst}, e.session.config, &e.broker.step, e.broker)
		s.BecomeLeaf(deflated)
		s.Secured(nil, nil)
		if info := string(s.Take().Bytes); !strings.Contains(info, `"info_on_connect"`) || strings.Contains(info, `"compression"`) == deflated {
			t.Errorf("deflated: %t; the leaf node is greeted with %s", deflated, info)
		}
	}
}

// TestALeafNodeAsksForNoMoreThanItMay has a leaf node with few permissions ask for what the hub would do in turn.
func TestALeafNodeAsksForNoMoreThanItMay(t *testing.T) {
	hub, leaf := newEnd(t, "HUB", nil), newEnd(t, "LEAF", &event.Uplink{Account: auth.GlobalAccount})
	settle(t, hub, leaf)
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"$JS.HUB.API.>", "s"}}})
	if err != nil {
		t.Fatal(err)
	}
	hub.session.updateIdentity(auth.Identity{Account: auth.GlobalAccount, Permissions: permissions})
	hub.Table(auth.GlobalAccount).Subscribe(&subs.Sub{Receiver: hub, Pattern: ">", Sid: []byte("1")})
	publish := func(to, reply, hdr, body string) string {
		hub.got = nil
		m := wire.Msg{Subject: []byte(to), Reply: []byte(reply), Header: []byte(hdr), Payload: []byte(body)}
		leaf.session.begin()
		leaf.session.out = wire.AppendLeafMsg(leaf.session.out, &m, nil, true)
		settle(t, hub, leaf)
		if leaf.session.Closed() != 0 {
			t.Fatalf("the link ends: %v", leaf.session.Refusal())
		}
		return strings.Join(hub.got, ", ")
	}
	for name, got := range map[string]string{
		"a deliver subject": publish("$JS.HUB.API.CONSUMER.CREATE.S", "", "", `{"config":{"deliver_subject":"danger"}}`),
		"a reply":           publish("s", "danger", "", ""),
	} {
		if got != "" {
			t.Errorf("%s is taken: %s", name, got)
		}
	}
	const ack = "$JS.ACK.S.C.1.1.1.1.0"
	for reply, want := range map[string]string{"": "1 s x", ack: "1 s x", ack + "@": "1 s x", ack + "@shown": "1 shown x"} {
		if got := publish("s", reply, "", "x"); got != want {
			t.Errorf("with reply %q: %q, want %q", reply, got, want)
		}
	}
}
