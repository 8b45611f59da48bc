package integration

import (
	"strings"
	"testing"
	"time"

	"weir/spec/gate"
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
	for _, fields := range []string{`,"filter_subject":"s.0"`, `,"max_ack_pending":1`} {
		c := newLockstep(t, 1, "").caller(0)
		c.createWorker(fields)
		c.holdJob()
		c.publish("s.1", "", "job")
		begin := c.rig.now.Mono
		got := c.ask(nextC, noWaitPull, foundNothing)
		if took := time.Duration(c.rig.now.Mono - begin); got.syncs != 1 || took > 2*lockstepSync {
			t.Errorf("with %s it waits for %d syncs and %v", fields, got.syncs, took)
		}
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
