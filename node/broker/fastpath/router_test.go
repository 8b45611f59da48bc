package fastpath

import (
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/consumer"
	"weir/node/auth"
	"weir/node/broker/bridge"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/wire"
)

// host is one account without mappings. The embedded interface is nil.
type host struct {
	session.Host
	table   *subs.Table
	traffic session.Traffic
	outbox  session.Outbox
	last    ident.Conn
	// permissions restrict the clients that connect from now on.
	permissions *auth.Permissions
}

func (h *host) Bound(ident.Conn, *auth.Identity)      {}
func (h *host) Table(string) *subs.Table              { return h.table }
func (h *host) Members(string, bool, int) int         { return 0 }
func (h *host) Traffic(string, bool) *session.Traffic { return &h.traffic }
func (h *host) Outbox() *session.Outbox               { return &h.outbox }
func (h *host) RulesScale() consumer.Scale            { return 0 }

var limits = wire.Limits{ControlLineBytes: 4096, PayloadBytes: 4096}

func parse(t *testing.T, text string) []wire.Op {
	t.Helper()
	ops, _, err := wire.NewParser(limits).Feed([]byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	return ops
}

// connect opens a session that has sent the given protocol text.
func (h *host) connect(t *testing.T, text string) *session.Session {
	t.Helper()
	anybody, err := auth.New(auth.Config{DefaultPermissions: h.permissions})
	if err != nil {
		t.Fatal(err)
	}
	h.last++
	s := session.New(session.Params{ID: h.last}, &session.Config{
		Info: wire.Info{Headers: true}, Auth: anybody, Limits: limits, PendingBytesMax: 1 << 20, PingIntervalNanos: 1e9,
	}, &step.Context{Mono: 1}, h)
	for _, op := range parse(t, `CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true}`+"\r\n"+text) {
		s.Handle(&op)
	}
	h.outbox.Flush(&event.Outputs{})
	return s
}

func start() (*host, *Router) {
	random := rand.NewPCG(1, 2)
	return &host{table: subs.NewTable(random)}, New(random, func() []byte { return nil })
}

const publish = "PUB a 1\r\nx\r\n"

func TestRoutingStopsAtTheFirstOperationForTheEngine(t *testing.T) {
	for _, op := range []string{
		"PING\r\n", "PUB stream 0\r\n\r\n", "PUB nobody reply 0\r\n\r\n", "PUB a $JS.API.INFO 0\r\n\r\n",
		"HPUB a 38 38\r\nNATS/1.0\r\nNats-Consumer-Stalled: b\r\n\r\n\r\n",
	} {
		h, r := start()
		h.connect(t, "SUB a 1\r\n")
		h.table.Subscribe(&subs.Sub{Receiver: bridge.StreamReceiver{}, Pattern: "stream", Home: true})
		if n := r.Route(h.connect(t, ""), parse(t, publish+op+publish)); n != 1 {
			t.Fatalf("%q: routed %d operations, want 1", op, n)
		}
		if got := string(r.Parcels()[0].Bytes); got != "MSG a 1 1\r\nx\r\n" {
			t.Errorf("%q: the subscriber gets %q", op, got)
		}
	}
}

func TestQueueGroupGetsOneCopyAndWorkIsBounded(t *testing.T) {
	h, r := start()
	for _, sub := range []string{"SUB a 1\r\n", "SUB a q 1\r\n", "SUB a q 1\r\n"} {
		h.connect(t, sub)
	}
	n := r.Route(h.connect(t, ""), slices.Repeat(parse(t, publish), DeliveriesMax))
	receivers := len(r.Parcels())
	r.Finish(event.Time{Mono: 1}, 0)
	r.FlushStats()
	if n != DeliveriesMax/2 || receivers != 3 || h.traffic.OutMsgs != DeliveriesMax {
		t.Errorf("routed %d messages to %d clients, traffic %+v", n, receivers, h.traffic)
	}
}

// TestUnusualRepliesOfRestrictedClientsAreLeftToTheEngine checks that the fast path skips no check of a reply subject.
func TestUnusualRepliesOfRestrictedClientsAreLeftToTheEngine(t *testing.T) {
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"a", "own"}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		reply  string
		routed int
	}{{"_INBOX.x", 1}, {"own", 1}, {"stream", 0}, {"$JS.API.STREAM.DELETE.S", 0}} {
		h, r := start()
		h.connect(t, "SUB a 1\r\n")
		h.permissions = permissions
		if n := r.Route(h.connect(t, ""), parse(t, "PUB a "+c.reply+" 0\r\n\r\n")); n != c.routed {
			t.Errorf("%s: routed %d operations, want %d", c.reply, n, c.routed)
		}
	}
}

// TestHugeFanoutIsLeftToTheEngine guards memory: a parcel is only compared with max_pending once it is complete.
func TestHugeFanoutIsLeftToTheEngine(t *testing.T) {
	h, r := start()
	h.connect(t, "SUB a 1\r\nSUB a 2\r\nSUB a q 3\r\n")
	op := wire.Op{Kind: wire.KindPub, Subject: []byte("a"), Payload: make([]byte, MessageBytesMax/3+1)}
	if n := r.Route(h.connect(t, ""), []wire.Op{op}); n != 0 || len(r.Parcels()) != 0 {
		t.Errorf("routed %d operations into %d parcels", n, len(r.Parcels()))
	}
}

// TestOnlyDenyRulesForOrdinarySubjectsCostTheFastPath matters in the account of a callout, where every client is denied the logins.
func TestOnlyDenyRulesForOrdinarySubjectsCostTheFastPath(t *testing.T) {
	for denied, routed := range map[string]int{auth.CalloutSubject: 1, "a": 0} {
		permissions, err := auth.NewPermissions(auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{denied}}})
		if err != nil {
			t.Fatal(err)
		}
		h, r := start()
		h.permissions = permissions
		h.connect(t, "SUB > 1\r\n")
		if n := r.Route(h.connect(t, ""), parse(t, publish)); n != routed {
			t.Errorf("%s is denied: routed %d operations, want %d", denied, n, routed)
		}
	}
}
