package delivery

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
)

// newPulled returns a world with one pull consumer, and a function that sends it a request.
func newPulled(maxAckPending int) (w *fakeWorld, pull func(inbox, body string)) {
	w = newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{
		Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxDeliver: -1, MaxAckPending: maxAckPending, InactiveThreshold: time.Hour,
	})
	return w, func(inbox, body string) {
		w.listeners[inbox] = 1
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: []byte(body)})
		w.commit()
	}
}

func TestLargestBatchDoesNotStallOtherRequests(t *testing.T) {
	w, pull := newPulled(-1)
	pull("modest", "1")
	pull("greedy", fmt.Sprint(math.MaxInt))
	w.publish(fakeMessage{subject: "a.b"})
	if w.commit(); len(w.sent) != 1 {
		t.Errorf("sent:%s", w.history())
	}
}

func TestStatusesBehindACongestedClientAreBounded(t *testing.T) {
	w, pull := newPulled(-1)
	w.dispatcher.uncheckedMax, w.congested = 0, true
	w.publish(fakeMessage{subject: "a.b"})
	pull("slow", "1")
	for range 2 * queuedMax {
		pull("other", `{"expires":-1}`)
	}
	if queued := w.dispatcher.find(testGroup, 1).out.len(); queued != queuedMax || queued+len(w.sent) != 2*queuedMax+1 {
		t.Errorf("%d items are queued, %d were sent", queued, len(w.sent))
	}
}

func TestSupersededTimersAreDropped(t *testing.T) {
	w, pull := newPulled(-1)
	for range 1000 {
		pull("in", `{"expires":1000}`)
		w.tick(2000)
	}
	if n := w.dispatcher.timers.heap.Len(); n > 100 {
		t.Errorf("one consumer has %d timers", n)
	}
	if w.tick(int64(2 * time.Hour)); len(w.deleted) == 0 {
		t.Error("the timer of the inactive threshold was lost")
	}
}

func TestHeartbeatsCannotKeepTheServerBusy(t *testing.T) {
	for _, c := range []struct{ rest, want int64 }{{0, 20}, {10e6, 2}} {
		w, pull := newPulled(-1)
		w.rest = c.rest
		pull("in", `{"expires":1000000000,"idle_heartbeat":1000}`)
		if w.tick(20e6); int64(len(w.sent)) != c.want {
			t.Errorf("%d heartbeats in 20 ms while the account rests for %d ns, want %d", len(w.sent), c.rest, c.want)
		}
	}
}

// TestNoWaitRequestsDoNotLinger draws requests, messages and limits of pending acks. A no_wait request that has had a message must end
// instead of getting heartbeats.
func TestNoWaitRequestsDoNotLinger(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		w, pull := newPulled(1 + random.IntN(8))
		for step := range 20 {
			switch noWait := random.IntN(2) == 0; random.IntN(4) {
			case 0:
				pull(fmt.Sprint(noWait, step), fmt.Sprintf(`{"batch":%d,"no_wait":%t,"expires":%d,"idle_heartbeat":%d}`,
					1+random.IntN(5), noWait, 5*beatNanos, beatNanos))
			case 1:
				w.tick(random.Int64N(3 * beatNanos))
			default:
				w.publish(fakeMessage{subject: "a.b"})
				w.commit()
			}
		}
		served := map[string]bool{}
		for _, m := range w.sent {
			if served[m.to] && strings.HasPrefix(m.to, "true") && strings.HasPrefix(m.header, "NATS/1.0 100") {
				t.Fatalf("seed %d: %s lingers:%s", seed, m.to, w.history())
			}
			served[m.to] = served[m.to] || m.reply != ""
		}
	}
}

func TestOversizedRequestDoesNotWait(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit})
	w.listeners["inbox"] = 1
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: []byte(`{"group":"` + strings.Repeat("x", 1<<20) + `"}`)})
	if l := w.dispatcher.find(testGroup, 1); l != nil && len(l.pull.waiting.all()) > 0 {
		t.Error("the request waits")
	}
}

func TestWaitingRequestsKeepNoLongTexts(t *testing.T) {
	long := strings.Repeat("x", jsapi.RequestBytesMax-100)
	for _, c := range []struct {
		policy jsapi.PriorityPolicy
		body   string
	}{{jsapi.PriorityNone, `{"group":"` + long + `"}`}, {jsapi.PriorityPinnedClient, `{"group":"g","id":"` + long + `"}`}} {
		w := newWorld()
		w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, PriorityPolicy: c.policy, PriorityGroups: []string{"g"}})
		w.listeners["inbox"] = 1
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: []byte(c.body)})
		if kept := w.dispatcher.find(testGroup, 1).pull.waiting.all()[0].terms; len(kept.group)+len(kept.pin) > 100 {
			t.Errorf("%v: a request keeps %d and %d bytes", c.policy, len(kept.group), len(kept.pin))
		}
	}
}
