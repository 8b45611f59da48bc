package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// longRules is a cluster in which n1 leads the stream S. Its first message is allowed to the clerk, and its second is not.
type longRules struct {
	*cluster
	// own is a subject that the clerk may read, and rulesBytes the size of all its entries.
	own        string
	rulesBytes int
}

const longRulesConn ident.Conn = 7

func newLongRules(t *testing.T, entries int) longRules {
	var devices []string
	for i := range entries {
		devices = append(devices, fmt.Sprintf("devices.%0200d.>", i))
	}
	users := usersWith(t, allowing(devices...))
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Auth = users })

	own := strings.TrimSuffix(devices[0], ">") + "state"
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["devices.>"],"num_replicas":3,"allow_direct":true}`, `"did_create":true`)
	c.expect(0, own, "<own>", `"seq":1`)
	c.expect(0, "devices.other.state", "<secret>", `"seq":2`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"c","filter_subject":%q,"ack_policy":"none"}}`, own), `"name":"c"`)

	l := longRules{cluster: c, own: own, rulesBytes: entries * len(own)}
	l.lead("n1")
	return l
}

func (l longRules) lead(server string) {
	if l.leaderOf("S") != server {
		l.stepDown("S", server)
		l.run(5)
	}
}

func (l longRules) login(server int) {
	l.rigs[server].open(longRulesConn, `"headers":true,"no_responders":true,"user":"clerk","pass":"p"`)
	l.rigs[server].send(longRulesConn, "SUB _INBOX.clerk.* 1\r\n")
	l.settle()
}

// pipeline sends requests of the clerk in one piece.
func (l longRules) pipeline(server, count int, subject, body string) {
	var requests strings.Builder
	for i := range count {
		fmt.Fprintf(&requests, "PUB $JS.API.%s _INBOX.clerk.%d %d\r\n%s\r\n", subject, i, len(body), body)
	}
	l.rigs[server].send(longRulesConn, requests.String())
}

// useUpSharedHeaders has a follower forward so many different headers that it has no room for the clerk's own for some seconds.
func (l longRules) useUpSharedHeaders(server int) {
	const sharedHeadersBytes, large, smallOnes = 16 << 20, 512 << 10, 20
	// The server makes room once. The small headers fill the gap that the large ones leave.
	paddings := append(slices.Repeat([]int{large}, 2*sharedHeadersBytes/large), make([]int, smallOnes)...)

	l.login(server)
	for i, padding := range paddings {
		hdr := fmt.Sprintf("NATS/1.0\r\nTrace: %d%s\r\n\r\n", i, strings.Repeat("x", padding))
		l.rigs[server].send(longRulesConn, fmt.Sprintf("HPUB $JS.API.DIRECT.GET.S.%s _INBOX.clerk.0 %d %[2]d\r\n%s\r\n", l.own, len(hdr), hdr))
		l.settle()
	}
}

// expectGets checks that the clerk gets its own message each time, and never the other one.
func (l longRules) expectGets(server, count int) {
	l.t.Helper()
	l.pipeline(server, count, "DIRECT.GET.S", `{"seq":1}`)
	l.pipeline(server, 1, "DIRECT.GET.S", `{"seq":2}`)
	l.run(10)
	got := l.rigs[server].read(longRulesConn)
	if strings.Count(got, "<own>") != count || strings.Count(got, "MSG _INBOX") != count+1 || strings.Contains(got, "<secret>") {
		l.t.Errorf("%d gets bring %d messages; the answers end with %q", count, strings.Count(got, "<own>"), got[max(len(got)-300, 0):])
	}
}

func TestLongRulesCrossARouteOnce(t *testing.T) {
	gate.Only(t, "each request has long rules")
	// Copies of the rules for all these requests would exceed the bounds of the queues.
	const requests = 400
	l := newLongRules(t, 1000)
	l.login(2)

	l.sentBytes = 0
	l.expectGets(2, requests)
	l.pipeline(2, requests, "STREAM.MSG.GET.S", `{"seq":1}`)
	l.run(10)
	if got := strings.Count(l.rigs[2].read(longRulesConn), `"data":`); got != requests {
		t.Errorf("%d of %d gets bring the message", got, requests)
	}

	// The pull requests wait, and then follow the leadership to another server.
	l.pipeline(2, requests, "CONSUMER.MSG.NEXT.S.c", `{"batch":1}`)
	l.run(10)
	l.lead("n2")
	l.rigs[2].read(longRulesConn)
	l.expect(0, l.own, "<next>", `"seq":3`)
	l.run(10)
	if got := l.rigs[2].read(longRulesConn); !strings.Contains(got, "<next>") {
		t.Errorf("after the change of leader, the pull requests get %.300q", got)
	}
	l.expectGets(2, 1)

	if budget := 3*l.rulesBytes + 3*requests<<10; l.sentBytes > budget {
		t.Errorf("the servers have sent %d bytes, want at most %d", l.sentBytes, budget)
	}
}

func TestLongRulesSurviveReturnsAndNewSessions(t *testing.T) {
	gate.Only(t, "each request has long rules")
	const requests = 20
	l := newLongRules(t, 300)
	l.login(2)
	l.expectGets(2, 1)

	// The requests reach n1 only after it has handed over the stream, so it returns them. Batches are not kept, so only the returns have them.
	held := l.intercept(func(f *peerwire.Frame) bool { return f.Kind == peerwire.Request }, func() {
		l.pipeline(2, requests, "DIRECT.GET.S", fmt.Sprintf(`{"batch":1,"seq":1,"next_by_subj":%q}`, l.own))
		l.settle()
	})
	l.stepDown("S", "n2")
	l.run(5)
	l.useUpSharedHeaders(0)
	l.rigs[2].read(longRulesConn)
	l.sentBytes = 0
	l.arrive(held)
	l.run(20)
	if got := strings.Count(l.rigs[2].read(longRulesConn), "<own>"); got != requests || l.sentBytes > 4*l.rulesBytes {
		t.Errorf("%d of %d returned gets bring the message, for %d bytes between servers", got, requests, l.sentBytes)
	}

	l.kill(0)
	l.restart(0)
	l.rigs[0].forgetRequestConn()
	l.run(40)
	l.lead("n1")
	l.expectGets(2, 2)
}
