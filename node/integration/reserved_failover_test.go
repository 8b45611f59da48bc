package integration

import (
	"testing"
	"time"

	"weir/model/jsapi"
)

// drain fetches and acks jobs until the server says that there are no more, and counts the deliveries of each stream sequence in got.
func (c *caller) drain(got map[uint64]int) {
	for more := true; more; {
		c.ask(nextC, `{"batch":500,"no_wait":true}`, "MSG ")
		c.l.settle()
		subjects := ackSubjects.FindAllString(c.received(), -1)
		for _, subject := range subjects {
			ack, _ := jsapi.ParseAckReply(subject)
			got[ack.StreamSeq]++
		}
		c.answer("+ACK")
		c.l.settle()
		more = len(subjects) > 0
	}
}

// A settlement numbers only the jobs that are still there. So jobs that were never sent get the consumer sequences of those that have expired.
func TestJobsThatExpireDuringAFailoverHideNoOthers(t *testing.T) {
	l := newLockstep(t, 3, `,"max_age":20000000000`)
	follower := (l.leader + 1) % 3
	c := &crashedServer{worker: &worker{caller: l.caller(follower)}}
	c.store(995, "")
	c.wait(18 * time.Second)
	c.store(1005, "")
	c.createWorker("")
	c.fetch(100, 0)
	if recorded := c.state(follower).Delivered().Stream; recorded >= 995 {
		t.Fatalf("the deliveries up to job %d are recorded", recorded)
	}

	l.elapse(3 * time.Second)
	l.kill(l.leader)
	c.wait(5 * time.Second)
	got := map[uint64]int{}
	c.drain(got)
	for seq := uint64(996); seq <= 2000; seq++ {
		if held := seq <= 1000; held == (got[seq] > 0) {
			t.Errorf("job %d has come %d times after the failover; the worker holds it: %t", seq, got[seq], held)
		}
	}
}
