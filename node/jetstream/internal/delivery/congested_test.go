package delivery

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
)

// TestClientGetsBigMessagesAtItsOwnRate asks for more than the connection of a client holds.
func TestClientGetsBigMessagesAtItsOwnRate(t *testing.T) {
	for _, config := range []*jsapi.ConsumerConfig{
		{Name: "C", AckPolicy: jsapi.AckNone, MaxDeliver: -1},
		{Name: "C", AckPolicy: jsapi.AckNone, MaxDeliver: -1, DeliverSubject: "in"},
	} {
		w := newWorld()
		w.congested = true
		for range 40 {
			w.publish(fakeMessage{subject: "a.b", size: UncheckedBytesMax / 2})
		}
		w.listeners["in"] = 1
		w.createConsumer(1, config)
		if !config.Push() {
			w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(`{"batch":40}`)})
		}
		w.commit()
		w.tick(10 * CongestedNanos)
		if n := len(w.sent); n == 0 || n > 2 {
			t.Fatalf("a client that does not keep up was sent %d messages", n)
		}
		w.congested = false
		w.tick(CongestedNanos)
		if len(w.sent) != 40 {
			t.Fatalf("%d of 40 messages were sent in the end", len(w.sent))
		}
		w.congested = true
		w.listen("in", 0)
		w.tick(CongestedNanos)
		if w.dispatcher.Deadline() != 0 {
			t.Fatal("the dispatcher waits for a client that is gone")
		}
	}
}

// TestCongestedWorkerDoesNotHoldUpOthers has a worker stop reading after it has asked for many messages.
func TestCongestedWorkerDoesNotHoldUpOthers(t *testing.T) {
	const messages, size = 600, UncheckedBytesMax / 2
	for _, batch := range []int{1, 10, messages} {
		w := newWorld()
		w.slow, w.listeners["slow"], w.listeners["fast"] = "slow", 1, 1
		w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone, MaxDeliver: -1})
		pull := func(inbox string, batch int) {
			w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: fmt.Append(nil, batch)})
		}
		pull("slow", messages/2)
		for range messages {
			w.publish(fakeMessage{subject: "a.b", size: size})
		}
		for range messages / batch {
			pull("fast", batch)
			w.commit()
		}
		got := map[string]int{}
		for i, m := range w.sent {
			if got[m.to]++; !strings.HasPrefix(m.reply, fmt.Sprintf("$JS.ACK.S.C.1.%d.", i+1)) {
				t.Fatalf("batches of %d: message %d is %s", batch, i+1, m.text())
			}
		}
		if got["slow"] > UncheckedBytesMax/size || len(w.sent) != messages {
			t.Fatalf("batches of %d: of %d messages the workers got %v", batch, messages, got)
		}

		// The slow worker is still owed what it asked for, and no more.
		w.slow, w.sent, w.listeners["fast"] = "", nil, 0
		w.dispatcher.Activity(testGroup, 1)
		for range messages {
			w.publish(fakeMessage{subject: "a.b", size: size})
		}
		w.tick(CongestedNanos)
		if total := got["slow"] + len(w.sent); total != messages/2 {
			t.Fatalf("batches of %d: the slow worker got %d messages in the end, of %d", batch, total, messages/2)
		}
	}
}

// TestSearchForAnotherWorkerIsBounded has every worker congested.
func TestSearchForAnotherWorkerIsBounded(t *testing.T) {
	w := newWorld()
	w.dispatcher.uncheckedMax, w.congested, w.listeners["in"] = 0, true, 1
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone, MaxDeliver: -1})
	for range 10 * standInsMax {
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("2")})
		w.publish(fakeMessage{subject: "a.b", size: 1})
	}
	w.commit()
	w.congestionChecks = 0
	w.tick(firstCheckNanos)
	if len(w.sent) > 0 || w.congestionChecks != standInsMax {
		t.Fatalf("%d messages were sent after %d checks", len(w.sent), w.congestionChecks)
	}
}

func TestPauseForACongestedClientFollowsItsDelay(t *testing.T) {
	w := newWorld()
	w.dispatcher.uncheckedMax, w.listeners["in"] = 0, 1
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone, MaxDeliver: -1, DeliverSubject: "in"})

	for i, c := range []struct{ delay, pause int64 }{{0, 1e6}, {3e6, 3e6}, {1e9, 20e6}, {0, 1e6}} {
		w.congested, w.congestionChecks = true, 0
		w.publish(fakeMessage{subject: "a.b", size: 1})
		w.commit()
		w.tick(c.delay)
		if len(w.sent) != i || w.congestionChecks > 60 {
			t.Fatalf("congested for %d ns: %d messages were sent after %d checks", c.delay, len(w.sent), w.congestionChecks)
		}

		w.congested = false
		if w.tick(c.pause); len(w.sent) != i+1 {
			t.Fatalf("congested for %d ns: the message still waits %d ns later", c.delay, c.pause)
		}
	}
}
