package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/consumer"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/spec/gate"
)

// worker fetches ten jobs at a time from the consumer C, and acks them.
type worker struct {
	*caller
	fetched int
}

// busyWorker returns a worker that has been fetching for long enough to have credit, if its consumer allows that.
func busyWorker(c *caller, fields string) *worker {
	c.l.fill(5000, 10)
	c.createWorker(fields)
	w := &worker{caller: c}
	w.fetch(100, 0)
	return w
}

// fetch makes rounds of fetches, each after some work, and returns how many of them have waited for a sync. The disks sync meanwhile.
func (w *worker) fetch(rounds int, work time.Duration) (waited int) {
	for round := range rounds {
		w.answer("+ACK")
		w.l.elapse(work)
		if round%5 == 0 || work > 0 {
			w.l.workWithoutSync()
			w.l.sync()
		}

		w.fetched += 10
		if w.ask(nextC, "10", fmt.Sprintf("S.C.1.%d.%[1]d.", w.fetched)).syncs > 0 {
			waited++
		}
	}
	return waited
}

// state returns the consumer as a server has applied it.
func (w *worker) state(server int) *consumer.State {
	return w.l.rigs[server].replica(meta.FirstGroup).Machine().(*stream.Machine).ConsumerByName("C")
}

func TestBusyWorkerWaitsForNoSync(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		w := busyWorker(c, "")
		if waited := w.fetch(100, 0); waited != 0 {
			t.Errorf("%d of 100 fetches have waited for a sync", waited)
		}
	})
}

func TestWorkerWithMaxDeliverWaitsOnlyIfACrashCouldLoseOrLongDelayItsJobs(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	const fiveAttempts, longWait = `,"max_deliver":5`, `,"ack_wait":61000000000`
	for _, c := range []struct {
		name, stream, consumer string
		waited                 int
	}{
		{name: "no limit", consumer: fiveAttempts},
		{name: "dead letters", consumer: fiveAttempts + withDeadLetters},
		{name: "a week", stream: `,"max_age":604800000000000`, consumer: fiveAttempts},
		{name: "no message has a TTL", stream: `,"allow_msg_ttl":true`, consumer: fiveAttempts},
		{name: "discard new", stream: `,"max_msgs":9000,"discard":"new"`, consumer: fiveAttempts},
		{name: "discard old", stream: `,"max_msgs":9000`, consumer: fiveAttempts, waited: 20},
		{name: "an hour", stream: `,"max_age":3600000000000`, consumer: fiveAttempts, waited: 20},
		{name: "dead letters alone", stream: `,"max_age":3600000000000`, consumer: withDeadLetters, waited: 20},
		{name: "an ack wait of a minute", consumer: fiveAttempts + `,"ack_wait":60000000000`},
		{name: "a longer ack wait", consumer: fiveAttempts + longWait, waited: 20},
		{name: "a longer ack wait and dead letters alone", consumer: withDeadLetters + longWait, waited: 20},
		{name: "a longer ack wait alone", consumer: longWait},
		{name: "a long first backoff", consumer: fiveAttempts + `,"backoff":[61000000000]`, waited: 20},
		{name: "a long later backoff", consumer: fiveAttempts + `,"backoff":[1000000000,3600000000000]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := busyWorker(newLockstep(t, 1, c.stream).caller(0), c.consumer)
			if waited := w.fetch(20, 0); waited != c.waited {
				t.Errorf("%d of 20 fetches have waited for a sync, want %d", waited, c.waited)
			}
		})
	}

	t.Run("a later message has a TTL", func(t *testing.T) {
		w := busyWorker(newLockstep(t, 1, `,"allow_msg_ttl":true`).caller(0), fiveAttempts)
		const hdr = "NATS/1.0\r\nNats-TTL: 1h\r\n\r\n"
		w.rig.send(w.id, fmt.Sprintf("HPUB s.0 %d %[1]d\r\n%s\r\n", len(hdr), hdr))
		w.l.settle()
		if waited := w.fetch(20, 0); waited != 20 {
			t.Errorf("only %d of 20 fetches have waited for a sync", waited)
		}
	})
}

const withDeadLetters = `,"filter_subject":"s.*","metadata":{"weir.dead_letter_subject":"s.dead.letters"}`

func TestTermOfAnUnrecordedDeliverySharesItsEntryWithTheDeadLetter(t *testing.T) {
	w := busyWorker(newLockstep(t, 1, "").caller(0), `,"max_deliver":5`+withDeadLetters)
	held := ackSubjects.FindAllString(w.received(), -1)
	if recorded := w.state(0).Delivered().Stream; recorded >= 1000 {
		t.Fatalf("the deliveries up to job %d are recorded", recorded)
	}

	w.ask(held[len(held)-1], "+TERM", "MSG "+w.inbox)
	if _, stored := w.rig.replica(meta.FirstGroup).Machine().(*stream.Machine).Get(5001); !stored {
		t.Error("the Term is confirmed before its dead letter is stored")
	}
}

func TestConsumersWithoutCreditWaitForEachSync(t *testing.T) {
	for _, fields := range []string{`,"max_deliver":2`, `,"ack_policy":"all"`, `,"replay_policy":"original"`, `,"backoff":[0]`} {
		t.Run(fields, func(t *testing.T) {
			w := busyWorker(newLockstep(t, 1, "").caller(0), fields)
			if waited := w.fetch(20, 0); waited != 20 {
				t.Errorf("only %d of 20 fetches have waited for a sync", waited)
			}
		})
	}
}

func TestConsumerInfoShowsDeliveriesOnCreditAndNoMore(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		w := busyWorker(c, "")
		w.ask(infoC, "", `"num_pending"`)

		want := []string{`"delivered":{"consumer_seq":1000,"stream_seq":1000`, `"num_ack_pending":10,`, `"num_pending":4000`}
		for _, part := range want {
			if !strings.Contains(w.received(), part) {
				t.Errorf("the info lacks %s: %s", part, w.received())
			}
		}
	})
}

func TestIdleAndSlowWorkersHoldNoCredit(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		w := busyWorker(c, `,"max_ack_pending":400`)
		if credit := w.state(w.l.leader).Credit(); credit == 0 || credit > 200 {
			t.Fatalf("a busy worker has a credit of %d under max_ack_pending 400", credit)
		}

		w.answer("+ACK")
		w.l.run(5)
		if credit := w.state(w.l.leader).Credit(); credit != 0 {
			t.Errorf("an idle worker has a credit of %d", credit)
		}

		for range 5 {
			w.fetch(1, time.Second)
			if credit := w.state(w.l.leader).Credit(); credit != 0 {
				t.Fatalf("a slow worker has a credit of %d", credit)
			}
		}
	})
}

// After each of these the worker gets the next jobs as first deliveries, with the next consumer sequences.
func TestCreditIsReturnedInTime(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	const update = `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit","max_deliver":1}}`
	cases := []struct {
		name    string
		servers int
		run     func(w *worker)
	}{
		{"update", 1, func(w *worker) { w.ask(createC, update, `"max_deliver":1`) }},
		{"pause", 3, func(w *worker) {
			w.ask("$JS.API.CONSUMER.PAUSE.S.C", `{"pause_until":"2200-01-01T00:00:00Z"}`, `"paused":true`)
			w.ask("$JS.API.CONSUMER.PAUSE.S.C", `{}`, `"paused":false`)
		}},
		{"step-down", 3, func(w *worker) { w.ask("$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`) }},
		{"stop", 1, func(w *worker) {
			w.rig.node.Step(event.Input{Kind: event.Shutdown})
			w.l.await(w.rig.node.Engine().Answered)
			w.rig.restart()
			w.caller = w.l.caller(0)
		}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			l := newLockstep(t, c.servers, "")
			w := busyWorker(l.caller(l.leader), "")
			w.answer("+ACK")

			c.run(w)
			w.fetch(3, 0)
		})
	}
}

// The acks that a crash loses keep their places under max_ack_pending, and the settlement must not take all the others.
func TestSettlementLeavesRoomForWorkers(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	for rounds := range 6 {
		w := busyWorker(newLockstep(t, 1, "").caller(0), `,"max_ack_pending":20`)
		w.fetch(rounds, 0)
		w.answer("+ACK")

		w.rig.ops = nil
		w.rig.restart()
		w.caller = w.l.caller(0)
		w.ask(infoC, "", `"num_pending"`)
		if state := w.state(0); state.NumAckPending() > max(15, w.fetched-int(state.AckFloor().Stream)) {
			t.Errorf("%d jobs are pending behind %+v, and the worker has fetched %d", state.NumAckPending(), state.AckFloor(), w.fetched)
		}
	}
}

func TestShortRequestsOfABusyWorkerDoNotExpire(t *testing.T) {
	w := busyWorker(newLockstep(t, 1, "").caller(0), "")
	for range 100 { // no sync ends unless the worker waits for it, so the credit runs out
		w.answer("+ACK")
		w.fetched += 10
		w.ask(nextC, `{"batch":10,"expires":1000000}`, fmt.Sprintf("S.C.1.%d.%[1]d.", w.fetched))
	}
}

func TestCrashSettlesCredit(t *testing.T) {
	w := busyWorker(newLockstep(t, 1, "").caller(0), `,"ack_wait":1000000000`)
	before := w.state(0)
	limit := before.Delivered().Consumer + before.Credit()
	if limit <= 1000 {
		t.Fatalf("the credit ends at %d, before the jobs that nobody has got", limit)
	}

	if salvaged := before.SettledProgress(); salvaged.Delivered.Consumer != limit || salvaged.Pending[len(salvaged.Pending)-1].Seq != limit {
		t.Errorf("a salvage goes on from %+v, want %d", salvaged.Delivered, limit)
	}

	w.rig.ops = nil // the last records are lost
	w.rig.restart()
	w.caller = w.l.caller(0)
	w.ask(nextC, "1", fmt.Sprintf("S.C.1.%d.%[1]d.", limit+1))

	w.l.run(20)
	w.ask(nextC, "500", "S.C.2.1001.")
}
