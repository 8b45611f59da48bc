package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
)

// oneAttempt returns a world with some messages and a consumer that delivers each once, with an ack wait of a second.
func oneAttempt(messages int, change func(*jsapi.ConsumerConfig)) *fakeWorld {
	w := newWorld()
	for range messages {
		w.publish(fakeMessage{subject: "a.b", size: 3})
	}
	config := &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, MaxDeliver: 1, AckWait: time.Second}
	if change != nil {
		change(config)
	}
	w.listeners["in"] = 1
	w.createConsumer(1, config)
	return w
}

func (w *fakeWorld) pullNow(body string) {
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(body)})
	w.commit()
}

// wantFirstDeliveries ends all reads, and checks that each message leaves once, in order, and with all of its ack wait.
func (w *fakeWorld) wantFirstDeliveries(t *testing.T) {
	t.Helper()
	for w.commit(); len(w.reads) > 0; w.commit() {
		w.finishReads(func(n int) int { return n - 1 })
	}

	var count uint64
	for _, m := range w.sent {
		if at, ok := jsapi.ParseAckReply(m.reply); ok {
			count++
			if at.StreamSeq != count || at.Delivered != 1 {
				t.Fatalf("message %d is %s", count, m.reply)
			}
		}
	}
	state := w.Consumer(testGroup, 1)
	if count != w.stream.Last() || uint64(state.NumAckPending()) != count {
		t.Fatalf("of %d messages %d were sent, and %d are pending", w.stream.Last(), count, state.NumAckPending())
	}
	if due, _ := state.Deadline(); due != w.sent[len(w.sent)-1].at+1e9 {
		t.Errorf("%v of the ack wait are left", time.Duration(due-w.now))
	}
}

func TestSlowReadCostsNoDeliveryAndNoAckWait(t *testing.T) {
	push := func(c *jsapi.ConsumerConfig) { c.DeliverSubject = "in" }
	for _, c := range []struct {
		name, pull string
		change     func(*jsapi.ConsumerConfig)
	}{
		{"pull", `{"batch":700}`, nil},
		{"no_wait", `{"batch":800,"no_wait":true}`, nil},
		{"max_bytes", `{"batch":800,"max_bytes":100000}`, nil},
		{"backoff", `{"batch":700}`, func(c *jsapi.ConsumerConfig) { c.BackOff = []time.Duration{time.Second} }},
		{"push", "", push},
	} {
		for _, delay := range []time.Duration{300 * time.Millisecond, time.Minute} {
			t.Run(fmt.Sprint(c.name, "/", delay), func(t *testing.T) {
				w := oneAttempt(700, c.change)
				w.cold = true
				if c.pull != "" {
					w.pullNow(c.pull)
				}
				w.commit()
				w.tick(int64(delay))
				w.wantFirstDeliveries(t)

				for i, m := range w.sent[:699] {
					if strings.HasSuffix(m.reply, ".0") {
						t.Fatalf("message %d says that it is the last", i+1)
					}
				}
			})
		}
	}
}

func TestNoWaitOutlastsASlowRead(t *testing.T) {
	w := oneAttempt(1, nil)
	w.cold = true
	w.pullNow(`{"batch":5,"no_wait":true}`)
	w.tick(5e9)
	w.wantFirstDeliveries(t)
}

func TestPullExpiresDuringASlowRead(t *testing.T) {
	w := oneAttempt(1, nil)
	w.cold = true
	w.pullNow(`{"batch":1,"expires":2000000000}`)
	w.tick(2e9)
	if len(w.sent) != 1 || !strings.Contains(w.sent[0].text(), "408 Request Timeout | Nats-Pending-Messages: 1") {
		t.Fatalf("sent %v", w.sent)
	}

	w.finishRead(0)
	w.tick(60e9)
	if w.pullNow("1"); len(w.reads) > 0 {
		t.Error("the message is read again")
	}
	w.wantFirstDeliveries(t)
}

func TestSubscriberAndLeaderLeaveDuringASlowRead(t *testing.T) {
	w := oneAttempt(3, func(c *jsapi.ConsumerConfig) { c.DeliverSubject = "in" })
	w.cold = true
	w.commit()
	w.listen("in", 0)
	w.tick(int64(recallDelay))

	w.dispatcher.StreamLost(w.now, testGroup)
	if n := len(w.dispatcher.tickets); n != 0 {
		t.Errorf("%d reads are still awaited", n)
	}
	w.tick(60e9)
	w.dispatcher.StreamLed(w.now, testGroup)
	w.listen("in", 1)
	w.wantFirstDeliveries(t)
}

func TestCongestionCostsNoDelivery(t *testing.T) {
	w := oneAttempt(40, nil)
	w.congested, w.dispatcher.uncheckedMax = true, 0
	w.pullNow("40")
	w.tick(10e9)
	if n := w.Consumer(testGroup, 1).Delivered().Consumer; n != 40 {
		t.Errorf("%d deliveries were recorded for a client that takes none, want 40", n)
	}

	w.congested = false
	w.tick(CongestedNanos)
	w.wantFirstDeliveries(t)
}

func TestSlowCommitCostsNoAckWait(t *testing.T) {
	w := oneAttempt(2, nil)
	w.cold = true
	w.pullNow("1")
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("1")})
	w.dispatcher.Flush(w.now)

	// The first message is recalled while the Deliver for the second is in flight.
	w.now += 3e9
	if lag := w.dispatcher.BeforeTimeouts(w.now, testGroup); lag != 2500*time.Millisecond {
		t.Errorf("the timers stay behind by %v, want 2.5s", lag)
	}
	w.cold = false
	w.wantFirstDeliveries(t)
}

func TestInheritedMessageAnnouncesNoMoreThanThereIsBeforeAReset(t *testing.T) {
	w := releasedByEarlierLeader()
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("1")})
	w.dispatcher.Flush(w.now)
	w.proposeReset(2)
	w.decideEntry()
	if got, _ := jsapi.ParseAckReply(w.sent[0].reply); got.StreamSeq != 1 || got.Pending != 0 {
		t.Errorf("sent %s, want the only message with nothing behind it", w.sent[0].text())
	}
}

// releasedByEarlierLeader returns a new leader whose predecessor has recorded and released the only message.
func releasedByEarlierLeader() *fakeWorld {
	w := oneAttempt(1, nil)
	w.cold = true
	w.pullNow("1")
	w.tick(int64(recallDelay))
	w.dispatcher.StreamLost(w.now, testGroup)
	w.dispatcher.StreamLed(w.now, testGroup)
	w.cold, w.sent = false, nil
	return w
}
