package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
)

// lockstep runs servers so that what a request waits for can be counted. Frames move one hop at a time, and the disks sync, all at once,
// only when nothing else can happen.
type lockstep struct {
	*cluster
	leader int
	conns  ident.Conn
	// syncDelay is added to the time of each sync.
	syncDelay time.Duration
}

// price is what a client has waited for: syncs in a row, and frames between servers in a row. Two hops are a round trip.
type price struct{ syncs, hops int }

// newLockstep returns servers with a stream S on the subjects s.>, which each of them replicates. fields are added to its configuration.
func newLockstep(t *testing.T, servers int, fields string) *lockstep {
	t.Helper()
	l := &lockstep{}
	if servers == 1 {
		l.cluster = &cluster{t: t, rigs: []*rig{newRig(t, nil)}}
	} else {
		l.cluster = newCluster(t, servers)
	}

	l.expect(0, "$JS.API.STREAM.CREATE.S", l.config(fields), `"did_create":true`)
	l.run(10)
	if servers > 1 {
		l.leader = int(l.leaderOf("S")[1] - '1')
	}
	return l
}

func (l *lockstep) config(fields string) string {
	return fmt.Sprintf(`{"name":"S","subjects":["s.>"],"allow_direct":true,"num_replicas":%d%s}`, len(l.rigs), fields)
}

// await runs the servers until done holds.
func (l *lockstep) await(done func() bool) (p price) {
	l.t.Helper()
	for rounds := 0; !done(); rounds++ {
		switch {
		case rounds > 10_000:
			l.t.Fatalf("no end after %+v", p)
		case len(l.queue) > 0:
			p.hops++
			l.hop()
		case l.workWithoutSync():
		case slices.ContainsFunc(l.rigs, awaitsSync):
			p.syncs++
			l.sync()
		default:
			l.elapse(100 * time.Microsecond)
		}
	}
	return p
}

func awaitsSync(r *rig) bool {
	return slices.ContainsFunc(r.ops, func(op event.Op) bool { return op.Kind == event.Persist })
}

func (l *lockstep) hop() {
	queue := l.queue
	l.queue = nil
	for _, q := range queue {
		if !l.down[q.to] && !l.down[q.from] {
			l.rigs[q.to].node.Step(event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + q.from), Frames: q.frames})
		}
	}
}

// workWithoutSync gives each server a step, and reports whether that has led to anything.
func (l *lockstep) workWithoutSync() (worked bool) {
	for i, r := range l.rigs {
		if l.down[i] {
			continue
		}
		inputs := append(r.written, event.Input{Kind: event.Woke})
		r.written = nil
		r.node.StepAll(inputs)
		if len(r.ops) > 0 && !awaitsSync(r) {
			completeOps(r)
			worked = true
		}
		worked = worked || len(r.written) > 0
	}
	return worked || len(l.queue) > 0
}

const lockstepSync = 2 * time.Millisecond

func (l *lockstep) sync() {
	l.elapse(lockstepSync + l.syncDelay)
	for _, r := range l.rigs {
		completeOps(r)
	}
}

func completeOps(r *rig) {
	if len(r.ops) == 0 {
		return
	}
	var inputs []event.Input
	for _, c := range r.node.Storage().Do(r.ops, nil) {
		inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
	}
	r.ops = nil
	r.node.StepAll(inputs)
}

func (l *lockstep) elapse(d time.Duration) {
	for _, r := range l.rigs {
		r.now.Mono += int64(d)
		r.now.Wall += int64(d)
	}
}

// appends returns how often the servers have written to their logs.
func (l *lockstep) appends() (n int) {
	for _, r := range l.rigs {
		n += r.appends
	}
	return n
}

// caller is a client whose messages take one step of its server each.
type caller struct {
	l     *lockstep
	rig   *rig
	id    ident.Conn
	inbox string
}

func (l *lockstep) caller(server int) *caller {
	l.conns++
	c := &caller{l: l, rig: l.rigs[server%len(l.rigs)], id: l.conns, inbox: fmt.Sprint("in.", l.conns)}
	c.rig.open(c.id, `"headers":true,"no_responders":true`)
	c.rig.send(c.id, "SUB "+c.inbox+" 1\r\n")
	l.settle()
	return c
}

func (c *caller) publish(to, reply, body string) {
	ops, _, err := c.rig.parsers[c.id].Feed(fmt.Appendf(nil, "PUB %s %s %d\r\n%s\r\n", to, reply, len(body), body), nil)
	if err != nil {
		c.l.t.Fatal(err)
	}
	c.rig.node.Step(event.Input{Kind: event.Ops, Conn: c.id, Ops: ops})
}

func (c *caller) received() string { return c.rig.out[c.id].String() }

func (c *caller) await(want string) price {
	c.l.t.Helper()
	done := false
	defer func() {
		if !done {
			c.l.t.Logf("got %.2000q, want %q", c.received(), want)
		}
	}()
	return c.l.await(func() bool {
		done = strings.Contains(c.received(), want)
		return done
	})
}

// ask forgets what has been received, sends a request, and waits for a text.
func (c *caller) ask(to, body, want string) price {
	c.l.t.Helper()
	c.rig.read(c.id)
	c.publish(to, c.inbox, body)
	return c.await(want)
}

var ackSubjects = regexp.MustCompile(`\$JS\.ACK\.\S+`)

// answer answers the deliveries that have been received, without asking for a confirmation.
func (c *caller) answer(body string) {
	for _, subject := range ackSubjects.FindAllString(c.rig.read(c.id), -1) {
		c.publish(subject, "", body)
	}
}

// fill stores the messages <1> to <n> on that many subjects.
func (l *lockstep) fill(n, subjects int) {
	c := l.caller(l.leader)
	var text strings.Builder
	for i := range n {
		body := fmt.Sprintf("<%d>", i+1)
		fmt.Fprintf(&text, "PUB s.%d %d\r\n%s\r\n", i%subjects, len(body), body)
		if i%200 == 0 || i == n-1 {
			c.rig.send(c.id, text.String())
			text.Reset()
			l.settle()
		}
	}
	c.ask("$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`"last_seq":%d,`, n))
	l.run(1)
}

const (
	createC = "$JS.API.CONSUMER.CREATE.S.C"
	infoC   = "$JS.API.CONSUMER.INFO.S.C"
	deleteC = "$JS.API.CONSUMER.DELETE.S.C"
	nextC   = "$JS.API.CONSUMER.MSG.NEXT.S.C"
)

func orderedConsumer(fields string) string {
	return `{"stream_name":"S","config":{"ack_policy":"none","mem_storage":true,"num_replicas":1,"inactive_threshold":60000000000` + fields + `}}`
}

// watcher returns the request for an ordered push consumer.
func (c *caller) watcher(fields string) string {
	return orderedConsumer(`,"flow_control":true,"idle_heartbeat":5000000000,"deliver_subject":"` + c.inbox + `"` + fields)
}

func (c *caller) createWorker(fields string) {
	c.ask(createC, `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"`+fields+`}}`, `"created"`)
	c.l.run(1)
}

// besideWriter has another client of the same server publish, and leaves that waiting for its sync.
func (c *caller) besideWriter() {
	writer := c.l.caller(slices.Index(c.l.rigs, c.rig))
	writer.publish("s.0", writer.inbox, "new")
	c.l.await(func() bool { return len(c.l.queue) == 0 })
}

func (p price) plus(o price) price { return price{p.syncs + o.syncs, p.hops + o.hops} }

// priced lists what each kind of request waits for, on a stream with 100 messages on 10 subjects. rounds are the round trips from the
// leader to its followers, and asks those from the client to the leader.
var priced = []struct {
	name                string
	syncs, rounds, asks int
	run                 func(c *caller) price
}{
	{"publish", 1, 1, 1, func(c *caller) price { return c.ask("s.0", "x", `"seq":101`) }},
	{"get beside a writer", 0, 1, 1, func(c *caller) price {
		c.besideWriter()
		return c.ask("$JS.API.DIRECT.GET.S.s.0", "", "<91>")
	}},
	{"get by the API beside a writer", 0, 1, 1, func(c *caller) price {
		c.besideWriter()
		return c.ask("$JS.API.STREAM.MSG.GET.S", `{"last_by_subj":"s.0"}`, `"seq":91`)
	}},
	{"stream info beside a writer", 0, 1, 1, func(c *caller) price {
		c.besideWriter()
		return c.ask("$JS.API.STREAM.INFO.S", "", `"messages":100`)
	}},
	{"consumer info beside a writer", 0, 1, 1, func(c *caller) price {
		c.createWorker("")
		c.besideWriter()
		return c.ask(infoC, "", `"num_pending":100`)
	}},
	{"get behind one that waits", 0, 1, 1, func(c *caller) price {
		other := c.l.caller(c.l.leader)
		other.publish("s.0", other.inbox, "new")
		other.publish("$JS.API.DIRECT.GET.S.s.0", other.inbox, "")
		return c.ask("$JS.API.DIRECT.GET.S.s.0", "", "<91>")
	}},
	{"get beside a worker", 0, 1, 1, func(c *caller) price {
		worker := c.l.caller(c.l.leader)
		worker.createWorker("")
		worker.publish(nextC, worker.inbox, "1")
		return c.ask("$JS.API.DIRECT.GET.S.s.0", "", "<91>")
	}},
	{"get an object beside a writer", 0, 1, 2, func(c *caller) price {
		c.besideWriter()
		return c.ask(createC, c.watcher(`,"filter_subject":"s.9"`), "<100>").plus(c.ask(deleteC, "", `"success":true`))
	}},
	{"list keys", 0, 1, 2, func(c *caller) price {
		list := c.watcher(`,"filter_subject":"s.*","deliver_policy":"last_per_subject","headers_only":true`)
		return c.ask(createC, list, "S.C.1.100.10.").plus(c.ask(deleteC, "", `"success":true`))
	}},
	{"publish to a watcher", 1, 1, 1, func(c *caller) price {
		c.ask(createC, c.watcher(""), "<100>")
		c.l.run(20)
		return c.ask("s.0", "<101>", "<101>")
	}},
	{"fetch", 1, 1, 1, func(c *caller) price {
		c.createWorker("")
		return c.ask(nextC, "10", "<10>")
	}},
	{"ack and fetch", 1, 1, 1, func(c *caller) price { return c.secondFetch("", "+ACK", "<2>") }},
	{"ack and fetch under max_ack_pending 1", 1, 1, 1, func(c *caller) price { return c.secondFetch(`,"max_ack_pending":1`, "+ACK", "<2>") }},
	{"ack with a waiting request", 1, 1, 1, func(c *caller) price { return c.nextJob(`,"max_ack_pending":1`, "+ACK", "<2>") }},
	{"term with a waiting request", 1, 1, 1, func(c *caller) price { return c.nextJob(`,"max_ack_pending":1`, "+TERM", "<2>") }},
	{"nak with a waiting request", 1, 1, 1, func(c *caller) price { return c.nextJob(`,"max_ack_pending":1`, "-NAK", "<1>") }},
	{"ack with order per subject", 1, 1, 1, func(c *caller) price {
		return c.nextJob(`,"filter_subject":"s.0","metadata":{"weir.order_per_subject":"true"}`, "+ACK", "<11>")
	}},
	{"ack of a pushed job", 1, 1, 1, func(c *caller) price {
		c.createWorker(`,"max_ack_pending":1,"deliver_subject":"` + c.inbox + `"`)
		c.answer("+ACK")
		return c.await("<2>")
	}},
}

func (c *caller) secondFetch(fields, answer, want string) price {
	c.createWorker(fields)
	c.ask(nextC, "1", "<1>")
	c.answer(answer)
	return c.ask(nextC, "1", want)
}

func (c *caller) nextJob(fields, answer, want string) price {
	c.createWorker(fields)
	c.ask(nextC, "50", "<1>")
	c.answer(answer)
	return c.await(want)
}

// eachPlace runs a test with a client of a single server, of the leader of three, and of a follower. hops converts round trips.
func eachPlace(t *testing.T, test func(t *testing.T, c *caller, hops func(rounds, asks int) int)) {
	for _, place := range []struct {
		name          string
		servers, away int
	}{{"single", 1, 0}, {"leader", 3, 0}, {"follower", 3, 1}} {
		t.Run(place.name, func(t *testing.T) {
			l := newLockstep(t, place.servers, "")
			test(t, l.caller(l.leader+place.away), func(rounds, asks int) int {
				if place.servers == 1 {
					return 0
				}
				return 2 * (rounds + asks*place.away)
			})
		})
	}
}

// confirmedByFollower names the reads that need no round of heartbeats if a follower forwards them.
var confirmedByFollower = map[string]bool{
	"get beside a writer":            true,
	"get by the API beside a writer": true,
	"stream info beside a writer":    true,
	"consumer info beside a writer":  true,
	"get behind one that waits":      true,
	"get beside a worker":            true,
}

func TestSyncsAndRoundTripsOfRequests(t *testing.T) {
	gate.Only(t, "tries many cases")

	for _, request := range priced {
		t.Run(request.name, func(t *testing.T) {
			eachPlace(t, func(t *testing.T, c *caller, hops func(int, int) int) {
				c.l.fill(100, 10)
				want := price{request.syncs, hops(request.rounds, request.asks)}
				if forwarded := hops(0, 1) > 0; forwarded && confirmedByFollower[request.name] {
					want.hops = hops(0, request.asks)
				}
				if got := request.run(c); got != want {
					t.Errorf("it waits for %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestSyncsOfAReplay(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	eachPlace(t, func(t *testing.T, c *caller, hops func(int, int) int) {
		const messages, batch = 50_000, 500
		c.l.fill(messages, 10)
		before := c.l.appends()

		got := c.ask(createC, orderedConsumer(""), `"num_pending":50000`)
		for n := batch; n <= messages; n += batch {
			got = got.plus(c.ask(nextC, fmt.Sprint(batch), fmt.Sprintf("S.C.1.%d.%d.", n, n)))
		}
		if want := (price{0, hops(1, 1+messages/batch)}); got != want || c.l.appends() != before {
			t.Errorf("it waits for %+v and appends %d times, want %+v and none", got, c.l.appends()-before, want)
		}
	})
}

// Without credit, which a max_deliver of 2 rules out, each round of jobs takes one sync.
func TestSyncsAreSharedByWorkers(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		c.l.fill(1000, 10)
		c.createWorker(`,"max_deliver":2`)
		workers := make([]*caller, 16)
		for i := range workers {
			workers[i] = c.l.caller(slices.Index(c.l.rigs, c.rig))
		}
		for _, w := range workers {
			w.publish(nextC, w.inbox, "1")
		}

		work := func(jobs int) price {
			return c.l.await(func() bool {
				for _, w := range workers {
					if strings.Contains(w.received(), "$JS.ACK") {
						jobs--
						c.l.elapse(10 * time.Microsecond)
						w.answer("+ACK")
						w.publish(nextC, w.inbox, "1")
					}
				}
				return jobs <= 0
			})
		}
		work(20 * len(workers)) // the leader learns how long a sync takes
		if got := work(20 * len(workers)); got.syncs != 20 {
			t.Errorf("20 jobs for each worker take %d syncs", got.syncs)
		}
	})
}

func TestSyncsOfABusyStreamAreSharedByItsDeliveries(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		writer := c.l.caller(slices.Index(c.l.rigs, c.rig))
		c.createWorker(`,"filter_subject":"s.1"`)
		c.publish(nextC, c.inbox, "100")
		c.l.run(1)

		for i := range 6 {
			writer.publish(fmt.Sprint("s.", i%2), writer.inbox, fmt.Sprintf("<%d>", i+1))
		}
		writer.await(`"seq":6`)
		if got := c.await("<6>"); got.syncs != 0 {
			t.Errorf("the delivery comes %d syncs after its PubAck", got.syncs)
		}
	})
}

// Consume of nats.go asks for 500 messages, and for 250 more whenever it has handled as many.
func TestSyncsOfAConsumerWithAWindow(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		const window, windows = 500, 10
		c.l.fill(2*windows*window, 10)
		c.createWorker("")
		c.publish(nextC, c.inbox, fmt.Sprint(window))

		handled := 0
		consume := func(until int) price {
			return c.l.await(func() bool {
				for _, subject := range ackSubjects.FindAllString(c.rig.read(c.id), -1) {
					c.l.elapse(time.Microsecond)
					c.publish(subject, "", "+ACK")
					handled++
					if handled%(window/2) == 0 {
						c.publish(nextC, c.inbox, fmt.Sprint(window/2))
					}
				}
				return handled >= until
			})
		}
		consume(windows * window)

		begin := c.rig.now.Mono
		got := consume(2 * windows * window)
		working := time.Duration(got.syncs)*lockstepSync + windows*window*time.Microsecond
		if idle := time.Duration(c.rig.now.Mono-begin) - working; got.syncs > 2*windows || idle > 0 {
			t.Errorf("%d pull requests take %d syncs, and leave the log idle for %v", 2*windows, got.syncs, idle)
		}
	})
}

func TestReadsSeeRequestsThatAStreamDoesNotAcknowledge(t *testing.T) {
	l := newLockstep(t, 1, `,"no_ack":true`)
	requester, reader := l.caller(0), l.caller(0)
	requester.publish("s.0", requester.inbox, "request")
	reader.ask("$JS.API.STREAM.INFO.S", "", `"messages":1,`)
}

// A read does not wait for the publishes of others that are going to be acknowledged. It does wait for these writes.
func TestReadsSeeOwnAndUnconfirmedWrites(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		other := c.l.caller(c.l.leader)
		c.createWorker("")

		c.publish("s.0", c.inbox, "own")
		c.ask("$JS.API.DIRECT.GET.S.s.0", "", "own")

		other.publish("s.0", "", "unconfirmed")
		c.ask("$JS.API.DIRECT.GET.S.s.0", "", "unconfirmed")

		other.ask(nextC, "1", "own")
		other.answer("+ACK")
		c.ask(infoC, "", `"num_ack_pending":0`)

		other.ask(nextC, "1", "unconfirmed")
		other.answer("+ACK")
		c.ask("$JS.API.CONSUMER.LIST.S", "", `"num_ack_pending":0`)
	})
}
