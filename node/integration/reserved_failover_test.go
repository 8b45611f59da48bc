package integration

import (
	"strings"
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

// A worker that is told that there are no more jobs may not ask again before the reserved jobs expire.
func TestFirstFetchAfterACrash(t *testing.T) {
	const short, noWait = `,"max_age":10000000000`, `{"batch":500,"no_wait":true}`
	cases := []struct {
		name, stream, request, want string
	}{
		{name: "no_wait", stream: short, request: noWait, want: "S.C.2.1001."},
		{name: "short expiry", stream: short, request: `{"batch":500,"expires":300000000}`, want: "S.C.2.1001."},
		{name: "long expiry", stream: short, request: `{"batch":500,"expires":5000000000}`, want: "S.C.2.1001."},
		{name: "no limit", request: noWait, want: "404 No Messages"},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			c := &crashedServer{worker: &worker{caller: newLockstep(t, 1, tc.stream).caller(0)}}
			c.store(1020, "")
			c.createWorker("")
			c.fetch(100, 0)
			c.restart()

			c.rig.read(c.id)
			c.publish(nextC, c.inbox, tc.request)
			began := c.rig.now.Mono
			took := func() time.Duration { return time.Duration(c.rig.now.Mono - began) }
			for c.received() == "" && took() < 100*time.Millisecond {
				c.l.workWithoutSync()
				c.l.sync()
			}
			if got := c.received(); !strings.Contains(got, tc.want) {
				t.Errorf("got %.200q after %v, want %q", got, took(), tc.want)
			}
		})
	}
}
