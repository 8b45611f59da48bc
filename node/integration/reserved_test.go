package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/rules"
	"weir/node/engine"
)

const (
	oneMinute = "60000000000"
	oneHour   = "3600000000000"
)

// A worker without credit waits for a sync in each round. On a short stream it would fall behind, and lose messages.
func TestBusyWorkerOfAShortStreamWaitsForNoSync(t *testing.T) {
	cases := []struct{ name, stream, consumer string }{
		{name: "at max_msgs", stream: `,"max_msgs":5000`},
		{name: "near max_bytes", stream: `,"max_bytes":250000`},
		{name: "short max_age", stream: `,"max_age":10000000000`},
		{name: "max_age equals ack_wait", stream: `,"max_age":` + oneHour, consumer: `,"ack_wait":` + oneHour},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := busyWorker(newLockstep(t, 1, c.stream).caller(0), c.consumer)
			if waited := w.fetch(100, 0); waited != 0 {
				t.Errorf("%d of 100 fetches have waited for a sync", waited)
			}
		})
	}
}

func TestPinnedServerGivesNoCreditForJobsThatACrashWouldLetExpire(t *testing.T) {
	const ttls = `,"allow_msg_ttl":true`
	cases := []struct {
		name, stream string
		// ttl is that of the job with the sequence ttlAt. The worker fetches up to job 1,000.
		ttl    string
		ttlAt  int
		credit bool
	}{
		{name: "long max_age", stream: `,"max_age":` + oneHour, ttlAt: 1, credit: true},
		{name: "short max_age", stream: `,"max_age":45000000000`, ttlAt: 1},
		{name: "at max_msgs", stream: `,"max_msgs":4000`, ttlAt: 1},
		{name: "long TTL", stream: ttls, ttl: "1h", ttlAt: 1030, credit: true},
		{name: "short TTL among the next jobs", stream: ttls, ttl: "20s", ttlAt: 1030},
		{name: "short TTL far ahead", stream: ttls, ttl: "20s", ttlAt: 4000, credit: true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			pinned := newRig(t, func(config *engine.Config) { config.HoldVersion = rules.V9 })
			l := &lockstep{cluster: &cluster{t: t, rigs: []*rig{pinned}}}
			l.expect(0, "$JS.API.STREAM.CREATE.S", l.config(c.stream), `"did_create":true`)

			server := &crashedServer{worker: &worker{caller: l.caller(0)}}
			server.store(c.ttlAt-1, "")
			server.store(1, c.ttl)
			server.store(4000-c.ttlAt, "")
			server.createWorker("")
			server.fetch(100, 0)
			server.restart()

			if delayed := int(server.state(0).Delivered().Stream) - server.fetched; (delayed > 0) != c.credit {
				t.Errorf("%d jobs count as delivered that the worker has not got; credit is expected: %t", delayed, c.credit)
			}
		})
	}
}

// crashedServer is a single server that has crashed while its worker had credit. The worker still holds the jobs 991 to 1,000, and the first job
// that nobody has got is 1,001.
type crashedServer struct {
	*worker
	// reserved are the jobs that the settlement has made pending.
	reserved []uint64
}

// crashWithCredit stores 4,000 jobs, of which job 1,001 has the given TTL, lets a worker fetch 1,000, and restarts the server.
func crashWithCredit(t *testing.T, stream, consumer, ttl string) *crashedServer {
	l := newLockstep(t, 1, stream)
	c := &crashedServer{worker: &worker{caller: l.caller(0)}}
	c.store(1000, "")
	c.store(1, ttl)
	c.store(2999, "")
	c.createWorker(consumer)
	c.fetch(100, 0)
	c.restart()

	c.reserved = c.state(0).AppendReserved(nil)
	if !c.state(0).Reserved(1001) || !c.state(0).Reserved(1002) {
		t.Fatalf("the crash has reserved the jobs %v", c.reserved)
	}
	return c
}

func (c *crashedServer) store(jobs int, ttl string) {
	job := "PUB s.0 3\r\njob\r\n"
	if ttl != "" {
		header := "NATS/1.0\r\nNats-TTL: " + ttl + "\r\n\r\n"
		job = fmt.Sprintf("HPUB s.0 %d %[1]d\r\n%s\r\n", len(header), header)
	}
	for ; jobs > 0; jobs -= 200 {
		c.rig.send(c.id, strings.Repeat(job, min(jobs, 200)))
		c.l.settle()
	}
}

// restart ends the server without a shutdown, which would return the credit.
func (c *crashedServer) restart() {
	c.l.settle()
	c.rig.restart()
	c.caller = c.l.caller(0)
	c.ask(infoC, "", `"num_pending"`)
}

func (c *crashedServer) wait(d time.Duration) { c.l.run(int(int64(d) / engine.TickNanosDefault)) }

// expectDue checks how many jobs wait for their redelivery.
func (c *crashedServer) expectDue(want int) {
	c.l.t.Helper()
	if due := c.state(0).NumQueued(); due != want {
		c.l.t.Fatalf("%d jobs are due, want %d; the crash has reserved %d", due, want, len(c.reserved))
	}
}

func TestReservedJobsComeBeforeTheyExpire(t *testing.T) {
	for _, restarts := range []int{0, 1} { // a later leader has to know which jobs are reserved
		c := crashWithCredit(t, `,"max_age":`+oneMinute, `,"ack_wait":`+oneHour, "")
		for range restarts {
			c.restart()
		}

		c.wait(500 * time.Millisecond)
		c.expectDue(0)
		c.wait(time.Second)
		c.expectDue(len(c.reserved))
		c.ask(nextC, "500", "S.C.2.1001.")
	}
}

func TestOnlyTheReservedJobWithAShortTTLComesEarly(t *testing.T) {
	c := crashWithCredit(t, `,"allow_msg_ttl":true`, "", "4s")

	c.wait(3 * time.Second)
	c.expectDue(1)
	c.ask(nextC, "1", "S.C.2.1001.")
}

// A worker that polls may not ask during the few seconds between the end of the ack wait and the expiry.
func TestReservedJobsThatBarelyOutlastTheirAckWaitComeEarly(t *testing.T) {
	c := crashWithCredit(t, `,"max_age":40000000000`, "", "")
	c.wait(2 * time.Second)
	c.expectDue(len(c.reserved))
}

func TestReservedJobsComeBeforeTheNextBatch(t *testing.T) {
	for _, limit := range []string{`,"max_msgs":4000`, `,"max_bytes":144000`, `,"max_msgs":4000,"retention":"workqueue"`} {
		t.Run(limit, func(t *testing.T) {
			c := crashWithCredit(t, limit, "", "")
			c.wait(500 * time.Millisecond)
			c.expectDue(0)
			c.wait(time.Second)
			c.expectDue(len(c.reserved))
			c.ask(nextC, "500", "S.C.2.1001.")
		})
	}
}

func TestLongPauseDoesNotHideAProducerOfBatches(t *testing.T) {
	c := &crashedServer{worker: &worker{caller: newLockstep(t, 1, `,"max_msgs":4000`).caller(0)}}
	c.store(4000, "")
	c.wait(time.Minute)
	c.createWorker("")
	c.fetch(100, 0)
	c.restart()

	c.store(1, "")
	c.wait(2 * time.Second)
	c.ask(nextC, "500", "S.C.2.1001.")
}

func TestReservedJobsAreWatchedAsTheStreamGrows(t *testing.T) {
	c := crashWithCredit(t, `,"max_bytes":2000000`, "", "")
	c.wait(2 * time.Second)
	c.expectDue(0)

	// These messages are few, and far larger than the stream's average.
	for range 10 {
		c.publish("s.0", "", strings.Repeat("x", 50_000))
		c.l.settle()
	}
	c.expectDue(len(c.reserved))
}

func TestReservedJobsThatStayWaitForTheirAckWait(t *testing.T) {
	for _, limits := range []string{"", `,"max_age":` + oneMinute, `,"max_msgs":100000`, `,"max_msgs":4100,"discard":"new"`} {
		t.Run(limits, func(t *testing.T) {
			c := crashWithCredit(t, limits, "", "")
			for range 29 {
				c.store(100, "")
				c.wait(time.Second)
				c.expectDue(0)
			}
		})
	}
}

func TestReservedJobInProgressDoesNotComeEarly(t *testing.T) {
	c := crashWithCredit(t, `,"max_age":`+oneMinute, `,"ack_wait":`+oneHour, "")
	c.publish("$JS.ACK.S.C.1.1001.1001.1.0", "", "+WPI")

	c.wait(2 * time.Second)
	c.expectDue(len(c.reserved) - 1)
}

// slowDown makes each sync take about 80 ms, and lets the worker fetch a few batches of new jobs at that pace.
func (c *crashedServer) slowDown(batch int) {
	c.l.syncDelay = 80 * time.Millisecond
	for range 10 {
		last := c.state(0).Delivered().Stream + uint64(batch)
		c.ask(nextC, fmt.Sprint(batch), fmt.Sprintf("S.C.1.%d.", last))
		c.answer("+ACK")
		c.l.settle()
		c.wait(time.Second)
	}
}

// Each fetch of a redelivery waits for a sync, so a worker with small batches needs more than a few seconds for the reserved jobs.
func TestReservedJobsComeInTimeForAWorkerThatFetchesOneByOne(t *testing.T) {
	c := crashWithCredit(t, `,"max_age":`+oneMinute, `,"ack_wait":35000000000`, "")
	if len(c.reserved) < 80 {
		t.Fatalf("only %d jobs are reserved, which the worker can fetch in a few seconds", len(c.reserved))
	}
	c.wait(2 * time.Second)
	c.expectDue(0)

	c.l.syncDelay = 80 * time.Millisecond
	for range 10 {
		c.ask(nextC, "1", "S.C.")
		c.answer("+ACK")
		c.l.settle()
		c.wait(time.Second)
	}
	if waiting := c.state(0).NumReserved(); waiting > 0 {
		t.Errorf("%d jobs still wait for their ack wait", waiting)
	}
}

func TestReservedJobsComeNoEarlierOnASlowDiskIfBatchesAreLarge(t *testing.T) {
	c := crashWithCredit(t, `,"max_age":`+oneMinute, `,"ack_wait":35000000000`, "")
	c.slowDown(100)

	c.wait(15 * time.Second)
	c.expectDue(0)
}

// Workers commonly update their consumer whenever they start.
func TestUpdateOfTheConsumerDoesNotPutReservedJobsOff(t *testing.T) {
	c := crashWithCredit(t, `,"max_age":`+oneMinute, `,"ack_wait":`+oneHour, "")
	for i := range 4 {
		c.createWorker(fmt.Sprintf(`,"ack_wait":%s,"description":"%d"`, oneHour, i))
		c.wait(400 * time.Millisecond)
	}
	c.expectDue(len(c.reserved))
}
