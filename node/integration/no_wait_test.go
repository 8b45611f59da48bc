package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
)

const (
	noWaitPull   = `{"batch":1,"no_wait":true}`
	foundNothing = "404 No Messages"
)

// holdJob stores a message and fetches it.
func (c *caller) holdJob() {
	c.ask("s.0", "job", `"seq"`)
	c.ask(nextC, "1", "job")
}

func TestNoWaitSeesTheWritesOfItsConnection(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		c.createWorker("")
		for _, reply := range []string{"", "confirmed"} {
			c.publish("s.0", reply, "job")
			c.ask(nextC, noWaitPull, "job")
			c.publish(ackSubjects.FindString(c.received()), reply, "-NAK")
			c.ask(nextC, noWaitPull, "job")
		}

		c.publish("s.0", "", "next")
		c.ask(ackSubjects.FindString(c.received()), "+NXT "+noWaitPull, "next")

		// The only stored message is on its way to another worker when the fetch arrives.
		other := c.neighbour()
		c.ask("s.0", "theirs", `"seq"`)
		other.publish(nextC, other.inbox, "1")
		c.publish("s.0", "", "mine")
		c.ask(nextC, noWaitPull, "mine")
	})
}

func TestOtherEmptyPollsWaitForNoSync(t *testing.T) {
	gate.Only(t, "tries many cases")

	for name, before := range map[string]func(c, other *caller){ // order-free: each case has its own servers
		"own ack":          func(c, _ *caller) { c.holdJob(); c.answer("+ACK") },
		"own term":         func(c, _ *caller) { c.holdJob(); c.answer("+TERM") },
		"own delayed NAK":  func(c, _ *caller) { c.holdJob(); c.answer(`-NAK {"delay":1000000000}`) },
		"NAK of other":     func(_, other *caller) { other.holdJob(); other.answer("-NAK") },
		"publish of other": func(c, other *caller) { c.holdJob(); other.publish("s.0", "", "job") },
		"own NAK for another consumer": func(c, _ *caller) {
			c.holdJob()
			c.ask("$JS.API.CONSUMER.CREATE.S.D", `{"stream_name":"S","config":{"ack_policy":"explicit"}}`, `"created"`)
			c.ask("$JS.API.CONSUMER.MSG.NEXT.S.D", "1", "job")
			c.answer("-NAK")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
				c.createWorker("")
				before(c, c.neighbour())
				if got := c.ask(nextC, noWaitPull, foundNothing); got.syncs != 0 {
					t.Errorf("it waits for %d syncs", got.syncs)
				}
			})
		})
	}
}

func TestNoWaitEndsIfItsOwnPublishCannotBeDelivered(t *testing.T) {
	c := newLockstep(t, 1, "").caller(0)
	c.createWorker(`,"max_ack_pending":1`)
	c.holdJob()
	c.publish("s.1", "", "job")
	begin := c.rig.now.Mono
	got := c.ask(nextC, noWaitPull, foundNothing)
	if took := time.Duration(c.rig.now.Mono - begin); got.syncs != 1 || took > 2*lockstepSync {
		t.Errorf("it waits for %d syncs and %v", got.syncs, took)
	}
}

func TestNoWaitWaitsOnlyForPublishesThatItsConsumerSelects(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		c.createWorker(`,"filter_subjects":["s.high","s.urgent"]`)
		for _, reply := range []string{"", "confirmed"} {
			c.publish("s.low", reply, "other")
			c.publish("s.normal", reply, "other")
			if got := c.ask(nextC, noWaitPull, foundNothing); got.syncs != 0 {
				t.Errorf("with the reply subject %q, it waits for %d syncs", reply, got.syncs)
			}

			c.publish("s.urgent", reply, "job")
			c.publish("s.low", reply, "other")
			c.ask(nextC, noWaitPull, "job")
		}
	})
}

func TestNoWaitFindsItsPublishWhateverHidesTheSubject(t *testing.T) {
	long := "s." + strings.Repeat("x", 300)
	manySubjects := func(c *caller, count int) {
		for i := range count {
			c.publish(fmt.Sprint("s.", i), "", "")
		}
	}
	for _, tc := range []struct {
		name, transform, filter, subject string
		// then happens between the publish and the fetch.
		then func(c, other *caller)
	}{
		{name: "long subject", filter: long, subject: long},
		{name: "transform", transform: "t.{{wildcard(1)}}", filter: "t.job", subject: "s.job"},
		{name: "random transform", transform: "t.{{random(1)}}.{{wildcard(1)}}", filter: "t.*.job", subject: "s.job"},
		{name: "many own subjects", filter: "s.job", subject: "s.job", then: func(c, _ *caller) { manySubjects(c, 1100) }},
		{name: "many subjects of others", filter: "s.job", subject: "s.job", then: func(_, other *caller) { manySubjects(other, 4200) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fields := ""
			if tc.transform != "" {
				fields = fmt.Sprintf(`,"subject_transform":{"src":"s.*","dest":%q}`, tc.transform)
			}
			c := newLockstep(t, 1, fields).caller(0)
			other := c.neighbour()
			c.createWorker(fmt.Sprintf(`,"filter_subject":%q`, tc.filter))
			c.publish(tc.subject, "", "mine")
			if tc.then != nil {
				tc.then(c, other)
			}
			c.ask(nextC, noWaitPull, "mine")
		})
	}
}

func TestNoWaitGivesUpOnAStalledDisk(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		answeredAfter := func(d time.Duration) bool {
			c.l.elapse(d)
			for c.l.workWithoutSync() {
				c.l.hop()
			}
			return strings.Contains(c.received(), foundNothing)
		}

		c.createWorker(`,"max_deliver":1`)
		c.publish("s.0", "", "job")
		c.publish(nextC, c.inbox, noWaitPull)
		if answeredAfter(0) || answeredAfter(299*time.Millisecond) || !answeredAfter(time.Millisecond) {
			t.Fatalf("the answer does not come after 300 ms: %q", c.received())
		}

		c.l.run(2)
		c.ask(nextC, noWaitPull, "$JS.ACK.S.C.1.1.1.") // no delivery was recorded in vain
	})
}

func TestLimitOfParkedFetchesIsReported(t *testing.T) {
	const limit = 512
	c := newLockstep(t, 1, "").caller(0)
	c.createWorker("")
	other := c.neighbour()
	lines := c.rig.limitLines()

	c.publish("s.0", "", "job")
	for range limit + 2 {
		c.publish(nextC, c.inbox, noWaitPull)
	}
	other.publish(nextC, other.inbox, noWaitPull) // has no write to wait for, so it does not count

	if got := c.rig.reached()["no_wait_fetches"]; got != 2 {
		t.Errorf("%d fetches are counted, want 2", got)
	}
	if len(*lines) != 1 || !strings.Contains((*lines)[0], "S > C") {
		t.Errorf("the log has %q, want one line that names the consumer", *lines)
	}
}

func TestReplacedLeaderDoesNotSayNoMessages(t *testing.T) {
	f := newFailover(t, 3, "")
	old := f.rigs[f.leader]
	old.open(leavingWorker, `"headers":true`)
	old.send(leavingWorker, "SUB inbox 1\r\n")
	f.silenceLeader()
	f.run(10)
	f.store("job")

	old.pub(leavingWorker, nextW, "inbox", noWaitPull)
	f.settle()
	if got := old.read(leavingWorker); strings.Contains(got, foundNothing) {
		t.Fatalf("the worker has got %q", got)
	}

	f.kill(f.leader) // the routes have lost frames, so they end
	f.down[f.leader] = false
	for i := range f.rigs {
		if i != f.leader {
			old.node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + i)})
			f.connect(f.leader, i)
		}
	}
	f.run(20)
	if got := old.read(leavingWorker); !strings.Contains(got, "job") {
		t.Errorf("the request has not reached the next leader: %q", got)
	}
}
