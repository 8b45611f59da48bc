package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/internal/peers"
	"weir/spec/gate"
	"weir/transport/peerwire"
)

func TestMessagesArriveWholeAtAnotherServer(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	a, b, other := w.open(0, "a"), w.open(1, "a"), w.open(1, "b")
	w.send(b, "SUB x.* 7\r\n")
	w.send(other, "SUB > 1\r\n")
	w.send(a, "HPUB x.y back 17 22\r\nNATS/1.0\r\nA:b\r\n\r\nhello\r\n")
	b.expect(t, "HMSG x.y 7 back 17 22\r\nNATS/1.0\r\nA:b\r\n\r\nhello\r\n")
	w.send(a, "PUB x.z 0\r\n\r\n")
	b.expect(t, "MSG x.z 7 0\r\n\r\n")
	other.expect(t, "")
	a.expect(t, "")
}

func TestRequestsAreAnsweredAcrossServers(t *testing.T) {
	w := newNetwork(t, 3)
	service := w.open(2, "a")
	w.send(service, "SUB service workers 1\r\n")
	w.linkAll() // Interest from before the session counts as well.
	a := w.open(0, "a")
	// Subscription and request arrive together: the answer finds its way.
	w.send(a, "SUB inbox.1 1\r\nUNSUB 1 1\r\nPUB service inbox.1 1\r\n?\r\n")
	service.expect(t, "MSG service 1 inbox.1 1\r\n?\r\n")
	w.send(service, "PUB inbox.1 1\r\n!\r\n")
	a.expect(t, "MSG inbox.1 1 1\r\n!\r\n")
	w.send(service, "PUB inbox.1 more 1\r\n!\r\n")
	a.expect(t, "")
	service.expect(t, "")
}

func TestNoRespondersOnlyWhenNoServerHasInterest(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	a, b := w.open(0, "a"), w.open(1, "a")
	ask := "PUB service inbox.1 1\r\n?\r\n"
	nobody := "HMSG inbox.1 1 45 45\r\nNATS/1.0 503\r\nNats-Subject: service\r\n\r\n\r\n"
	w.send(a, "SUB inbox.1 1\r\n"+ask)
	if got := a.read(); !strings.Contains(got, "NATS/1.0 503") {
		t.Fatalf("got %q, want something like %q", got, nobody)
	}
	w.send(b, "SUB service 1\r\n")
	w.send(a, ask)
	a.expect(t, "")
	w.link(0, 1, false)
	w.send(a, ask)
	if got := a.read(); !strings.Contains(got, "NATS/1.0 503") {
		t.Fatalf("after the session got %q", got)
	}
}

func TestUnreachableObjectStoreGivesAnErrorThatClientsDoNotRepeat(t *testing.T) {
	const refusal = `{"error":{"code":503,"err_code":10008,` +
		`"description":"JetStream system temporarily unavailable: the message was not stored"},"stream":"","seq":0}`
	w := newNetwork(t, 1)
	a := w.open(0, "a")
	w.send(a, "SUB inbox.* 1\r\n")

	for _, to := range []string{"$O.FILES.C.upload", "$O.FILES.M.name"} {
		w.send(a, "PUB "+to+" inbox.1 1\r\n?\r\n")
		a.expect(t, fmt.Sprintf("MSG inbox.1 1 %d\r\n%s\r\n", len(refusal), refusal))
	}
}

func TestClientsLearnWhereElseToConnect(t *testing.T) {
	w := newNetwork(t, 3)
	a := w.open(0, "a")
	early := w.open(0, "a") // has not sent its first PING
	w.send(a, "PING\r\n")
	if got := a.read(); !strings.Contains(got, `"cluster":"C"`) || strings.Contains(got, "connect_urls") {
		t.Fatalf("got %q", got)
	}
	w.linkAll()
	if got := a.read(); !strings.Contains(got, `"connect_urls":["10.0.0.3:4222","10.0.0.1:4222","10.0.0.2:4222"]`) {
		t.Fatalf("got %q", got)
	}
	early.expect(t, "")
	w.send(early, "PING\r\n")
	if got := early.read(); !strings.HasPrefix(got, "PONG\r\nINFO ") || strings.Count(got, "10.0.0.") != 3 {
		t.Fatalf("got %q", got)
	}
	w.link(0, 1, false)
	if got := a.read(); !strings.Contains(got, `"connect_urls":["10.0.0.3:4222","10.0.0.1:4222"]`) {
		t.Fatalf("got %q", got)
	}
	w.step(0, event.Input{Kind: event.LameDuck})
	if got := a.read(); !strings.Contains(got, `"connect_urls":["10.0.0.1:4222"]`) || !strings.Contains(got, `"ldm":true`) {
		t.Fatalf("got %q", got)
	}
}

func TestEveryServerAnswersDiscovery(t *testing.T) {
	w := newNetwork(t, 3)
	w.linkAll()
	s := w.open(1, "s")
	w.send(s, "SUB inbox 1\r\nPUB find.servers inbox 0\r\n\r\n")
	got := s.read()
	for at, server := range w.servers {
		if strings.Count(got, server.hello.ClientURLs[0]) != 1 {
			t.Errorf("server %d did not answer once: %q", at, got)
		}
	}
}

func TestReceiversElsewhereSeeTheSubjectOfTheMessage(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	b := w.open(1, "a")
	w.send(b, "SUB inbox.* 1\r\n")
	w.servers[0].broker.named["A"].Publish([]byte("inbox.1"), subs.Message{Subject: []byte("orders"), Reply: []byte("ack")})
	w.settle(0)
	b.expect(t, "MSG orders 1 ack 0\r\n\r\n")
}

func TestResponderElsewhereMayAnswerOnce(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	a, r := w.open(0, "a"), w.open(1, "r")
	w.send(r, "SUB service 1\r\n")
	w.send(a, "SUB inbox 1\r\nPUB service inbox 0\r\n\r\n")
	r.expect(t, "MSG service 1 inbox 0\r\n\r\n")
	w.send(r, "PUB inbox 1\r\n!\r\nPUB inbox 1\r\n!\r\n")
	a.expect(t, "MSG inbox 1 1\r\n!\r\n")
	if got := r.read(); !strings.HasPrefix(got, "-ERR 'Permissions Violation for Publish") {
		t.Errorf("got %q", got)
	}
}

func TestSlowPeerStallsThePublisherAndThenLosesMessages(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	a, b := w.open(0, "a"), w.open(1, "a")
	w.send(b, "SUB x 1\r\n")
	const size = 1 << 20
	message := fmt.Sprintf("PUB x %d\r\n%s\r\n", size, strings.Repeat("m", size))
	w.hold = true
	stalled := 0
	for i := range 30 {
		delete(w.orders, a.id)
		w.send(a, message)
		if w.orders[a.id].StallNanos > 0 && stalled == 0 {
			stalled = i
		}
	}
	if stalled != peers.WindowBytes/size {
		t.Errorf("message %d was the first for which the publisher had to wait", stalled)
	}
	if len(w.held) != peers.WindowBytesMax/size {
		t.Errorf("%d messages are under way", len(w.held))
	}
	w.release()
	// This publisher ignores the order to pause, as if its server had lost patience.
	if len(w.logs) != 3 || !strings.Contains(w.logs[0], "backpressure") || !strings.Contains(w.logs[2], "6 messages were dropped") {
		t.Errorf("logs %q", w.logs)
	}
	b.read()
	delete(w.orders, a.id)
	w.send(a, message)
	if got := b.read(); len(got) < size || w.orders[a.id].StallNanos > 0 {
		t.Errorf("got %d bytes, the publisher waits %d ns", len(got), w.orders[a.id].StallNanos)
	}
}

func TestServersKnowOfClientsElsewhereThatFallBehind(t *testing.T) {
	w := newNetwork(t, 3)
	w.linkAll()
	a, b := w.open(0, "a"), w.open(1, "a")
	w.send(b, "SUB x 1\r\nSUB y 2\r\n")
	keepsUp := func(to string) bool {
		e := w.servers[2]
		return e.broker.named["A"].routes.Match([]byte(to)).KeepsUp(func(*subs.Sub) bool { return true }, e.peers.KeepsUp, e.peers.Silent)
	}
	b.slow = true
	const size = 1 << 20
	for range 20 {
		w.send(a, fmt.Sprintf("PUB x %d\r\n%s\r\n", size, strings.Repeat("m", size)))
	}
	if keepsUp("x") || !keepsUp("y") {
		t.Errorf("x keeps up: %v, y keeps up: %v", keepsUp("x"), keepsUp("y"))
	}
	w.send(b, "UNSUB 1\r\nSUB x 3\r\n")
	if !keepsUp("x") {
		t.Error("a new subscription is behind from the start")
	}
	w.send(a, "PUB x 0\r\n\r\n")
	if keepsUp("x") {
		t.Error("the client keeps up although nothing was written")
	}
	w.step(1, event.Input{Kind: event.Flushed, Conn: b.id, N: b.unread})
	if !keepsUp("x") {
		t.Error("the client is behind after everything was written")
	}
}

func TestPublisherWaitsForAClientElsewhereThatIsAboutToBeClosed(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	a, b := w.open(0, "a"), w.open(1, "a")
	w.send(b, "SUB x 1\r\n")
	b.slow = true
	const size = 1 << 20
	send := func() (stalled bool) {
		delete(w.orders, a.id)
		w.send(a, fmt.Sprintf("PUB x %d\r\n%s\r\n", size, strings.Repeat("m", size)))
		return w.orders[a.id].StallNanos > 0
	}
	sent := 0
	for !send() {
		sent++
	}
	if limit := w.servers[1].broker.Sessions().PendingBytesMax; sent*size < limit/4*3-size || sent*size > limit/4*3+size {
		t.Errorf("the publisher had to wait after %d messages", sent)
	}
	w.step(1, event.Input{Kind: event.Flushed, Conn: b.id, N: b.unread / 2})
	b.unread -= b.unread / 2
	if send() {
		t.Error("the publisher waits although there is space again")
	}
}

func TestPeerInterestIsBounded(t *testing.T) {
	gate.Only(t, "builds a large state")

	w := newNetwork(t, 1)
	e := w.servers[0]
	p := e.peers.Begin(7, &peerwire.Hello{}, 0)
	p.Interest.Count = InterestMax
	f := peerwire.Frame{
		Kind: peerwire.Interest, Account: []byte("A"), Subject: []byte("x"), Interest: peerwire.InterestState{Count: 1},
	}
	for i := range InterestReserve { // other accounts have used up the total
		own := f
		own.Subject = fmt.Appendf(nil, "own.%d", i)
		if err := e.broker.Learn(p, &own); err != nil || p.Interest.Count != InterestMax+i+1 {
			t.Fatalf("interest %d of the account's reserve is ignored: %v", i, err)
		}
	}
	for range 2 {
		if err := e.broker.Learn(p, &f); err != nil || e.broker.named["A"].HasInterest([]byte("x")) {
			t.Errorf("one interest too many: %v", err)
		}
	}
	var out event.Outputs
	e.step.Flush(&out)
	if len(out.Logs) != 1 {
		t.Errorf("logs %v", out.Logs)
	}
	if n := e.step.Limits.Total(limits.PeerInterest); n != 2 {
		t.Errorf("the limit was reported %d times", n)
	}
	f.Interest.Count, f.Subject = 0, []byte("x..y")
	if err := e.broker.Learn(p, &f); err == nil {
		t.Error("an invalid subject was accepted")
	}
}

// wanted is a subscription of the naive model.
type wanted struct {
	client              *testClient
	account             string
	pattern, queue, sid string
}

func TestClusterDeliversLikeANaiveSearch(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 4))
		w := newNetwork(t, 3)
		var clients []*testClient
		accounts := map[*testClient]string{}
		for range 8 {
			account := []string{"a", "a", "b"}[random.IntN(3)]
			c := w.open(random.IntN(3), account)
			clients = append(clients, c)
			accounts[c] = account
		}
		var subs []wanted
		for step := range 300 {
			c := clients[random.IntN(len(clients))]
			switch random.IntN(8) {
			case 0, 1:
				s := wanted{c, accounts[c], randomSubject(random, true), []string{"", "", "q", "r"}[random.IntN(4)], fmt.Sprint(step)}
				subs = append(subs, s)
				w.send(c, strings.Join([]string{"SUB", s.pattern, s.queue, s.sid}, " ")+"\r\n")
			case 2:
				if len(subs) > 0 {
					at := random.IntN(len(subs))
					w.send(subs[at].client, "UNSUB "+subs[at].sid+"\r\n")
					subs = slices.Delete(subs, at, at+1)
				}
			case 3:
				w.link(random.IntN(3), random.IntN(3), random.IntN(3) > 0)
			default:
				to := randomSubject(random, false)
				w.send(c, fmt.Sprintf("PUB %s %d\r\n%d\r\n", to, len(fmt.Sprint(step)), step))
				w.compare(fmt.Sprintf("seed %d step %d", seed, step), subs, to, c, accounts[c])
			}
		}
	}
}

// compare checks which subscriptions received the last message, which the client from published to the subject to.
func (w *network) compare(where string, subs []wanted, to string, from *testClient, account string) {
	w.t.Helper()
	got := map[string]int{}
	for id, c := range w.clients { // order-free: counts
		for line := range strings.SplitSeq(c.read(), "\r\n") {
			if fields := strings.Fields(line); len(fields) == 4 && fields[0] == "MSG" && fields[1] == to {
				got[fmt.Sprint(id, " ", fields[2])]++
			} else if len(fields) > 1 {
				w.t.Fatalf("%s: unexpected %q", where, line)
			}
		}
	}
	groups := map[string]int{} // deliveries
	for _, s := range subs {
		reached := s.client.at == from.at || w.up[s.client.at][from.at]
		if s.account != account || !reached || !subject.Matches(to, s.pattern) {
			continue
		}
		key := fmt.Sprint(s.client.id, " ", s.sid)
		n := got[key]
		delete(got, key)
		if s.queue == "" {
			if n != 1 {
				w.t.Fatalf("%s: %q went %d times to client %d, %q", where, to, n, s.client.id, s.pattern)
			}
			continue
		}
		groups[s.queue] += n
	}
	for queue, n := range groups { // order-free: any failure will do
		if n != 1 {
			w.t.Fatalf("%s: %q went %d times to group %q", where, to, n, queue)
		}
	}
	if len(got) > 0 {
		w.t.Fatalf("%s: %q went to %v as well", where, to, got)
	}
}

func randomSubject(random *rand.Rand, pattern bool) string {
	tokens := make([]string, 1+random.IntN(3))
	for i := range tokens {
		tokens[i] = string(rune('a' + random.IntN(3)))
		if pattern && random.IntN(4) == 0 {
			tokens[i] = "*"
		}
	}
	if pattern && random.IntN(5) == 0 {
		tokens[len(tokens)-1] = ">"
	}
	return strings.Join(tokens, ".")
}

// neighbours are two servers of which one has a client for x that takes what it gets.
func neighbours(t testing.TB) (w *network, message *subs.Message) {
	w = newNetwork(t, 2)
	w.linkAll()
	b := w.open(1, "a")
	w.send(b, "SUB x 1\r\n")
	return w, &subs.Message{Subject: []byte("x"), Payload: make([]byte, 128)}
}

// pass has the first server route the message and the second one take it, without any frame but the message's.
func (w *network) pass(m *subs.Message, f *peerwire.Frame) {
	first, second := w.servers[0], w.servers[1]
	first.broker.named["A"].routes.Route(m.Subject, m)
	frames := first.peers.Frames(serverID(1))
	if err := peerwire.Parse(*frames, f); err != nil {
		w.t.Fatal(err)
	}
	*frames = (*frames)[:0]
	second.peers.Passed(second.peers.Get(serverID(0)), f)
	second.broker.Deliver(second.peers.Get(serverID(0)), f)
}

func TestMessagesToPeersDoNotAllocate(t *testing.T) {
	w, m := neighbours(t)
	var f peerwire.Frame
	for range 1000 {
		w.pass(m, &f)
	}
	// The client's output and the flow control reports are never drained here, so they grow now and then.
	if allocs := testing.AllocsPerRun(10, func() {
		for range 1000 {
			w.pass(m, &f)
		}
	}); allocs > 3 {
		t.Errorf("%v allocations for 1000 messages", allocs)
	}
}

func BenchmarkMessageToNeighbour(b *testing.B) {
	w, m := neighbours(b)
	var f peerwire.Frame
	b.ReportAllocs()
	for i := range b.N {
		w.pass(m, &f)
		if i%1000 == 0 {
			w.settle(1)
			w.clients[1].text.Reset()
		}
	}
}
