package delivery

import (
	"slices"
	"testing"

	"weir/model/consumer"
	"weir/model/jsapi"
)

// giveBack returns deliveries to the leader, as the server of their reader would.
func (w *fakeWorld) giveBack(deliveries ...sent) {
	for _, m := range deliveries {
		ack, _ := jsapi.ParseAckReply(m.reply)
		w.dispatcher.TakeBack(w.now, GivenBack{
			Group: testGroup, Consumer: 1, Token: m.giveBackToken, Inbox: []byte(m.to),
			Delivery: consumer.Delivery{StreamSeq: ack.StreamSeq, ConsumerSeq: ack.ConsumerSeq, Deliveries: ack.Delivered},
		})
	}
}

// expectTakenBack gives back a delivery that was sent, and checks whether that makes a message due.
func (w *fakeWorld) expectTakenBack(t *testing.T, m sent, want bool) {
	t.Helper()
	w.giveBack(m)
	w.commit()
	if got := w.Consumer(testGroup, 1).NumQueued() > 0; got != want {
		t.Fatalf("%s is taken back: %t, want %t", m.reply, got, want)
	}
}

// Both deliveries leave after the reset, and have the same ack subject.
func TestGiveBackOfADeliveryThatWaitedForTheDiskDuringAReset(t *testing.T) {
	w := oneAttempt(1, nil)
	w.cold = true
	w.pullNow("1")
	w.proposeReset(0)
	w.commit()
	w.cold = false
	w.finishRead(0)
	w.pullNow("1")

	w.expectTakenBack(t, w.sent[0], false)
	w.expectTakenBack(t, w.sent[1], true)
}

func TestGiveBackOfADeliveryThatWasProposedBehindAReset(t *testing.T) {
	t.Run("with one attempt", func(t *testing.T) {
		w := oneAttempt(1, nil)
		w.proposeReset(0)
		w.pullNow("1")
		w.expectTakenBack(t, w.sent[0], true)
	})
	t.Run("without acks", func(t *testing.T) {
		w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
		w.publishMany(1)
		w.proposeReset(0)
		w.giveBack(w.expectOnRoute(t, "1/1")...)
		w.endTrips(true)
		w.expectSent(t, "1/1")
	})
}

func TestGiveBackAfterAMirrorHasStartedOver(t *testing.T) {
	w := oneAttempt(1, nil)
	w.pullNow("1")
	w.stream.messages = nil
	w.Consumer(testGroup, 1).Restart(w.batch(), 1)
	w.publish(fakeMessage{subject: "a.b", size: 3})
	w.pullNow("1")

	w.expectTakenBack(t, w.sent[0], false)
	w.expectTakenBack(t, w.sent[1], true)
}

func TestReleaseFromBeforeAResetUndoesNoLaterDelivery(t *testing.T) {
	for _, reset := range []bool{false, true} {
		w := oneAttempt(1, nil)
		w.cold = true
		w.proposeFor("leaving", "1")
		w.commit()
		if reset {
			w.proposeReset(0)
			w.commit()
			w.pullNow("1")
		}
		w.listen("leaving", 0)
		w.cold = false
		w.finishReads(func(int) int { return 0 })
		w.commit()

		w.pullNow("1")
		if len(w.sent) != 1 {
			t.Errorf("reset %t: the message is sent %d times, want once", reset, len(w.sent))
		}
	}
}

func TestDeliveryFromBeforeAResetGoesToNoOtherRequest(t *testing.T) {
	w := oneAttempt(1, nil)
	w.cold = true
	w.proposeFor("leaving", "1")
	w.commit()
	w.proposeReset(0)
	w.commit()
	w.pullNow("10")

	w.listen("leaving", 0)
	w.cold = false
	w.finishReads(func(int) int { return 0 })
	w.commit()
	if len(w.sent) != 1 {
		t.Errorf("the message is sent %d times, want once", len(w.sent))
	}
}

// The first delivery turns out to have reached nobody when the next Deliver is in the log, but is not applied yet.
func TestWorkerThatLeavesDuringAResetCausesNoDuplicate(t *testing.T) {
	cases := []struct {
		name, request string
		resetApplied  bool
	}{
		{name: "the next request could take the message over", request: "10", resetApplied: true},
		{name: "a release would follow the next delivery", request: `{"batch":10,"max_bytes":1000}`, resetApplied: true},
		{name: "the reset is still in the log", request: `{"batch":10,"max_bytes":1000}`},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			w := oneAttempt(2, nil)
			w.cold = true
			w.proposeFor("leaving", "1")
			w.commit()
			w.proposeReset(0)
			if tc.resetApplied {
				w.commit()
			}
			w.proposeFor("in", tc.request)

			w.listen("leaving", 0)
			w.cold = false
			w.finishRead(0)
			w.expectEachMessageOnce(t)
		})
	}
}

func TestResetThatIsRefusedLosesNoRelease(t *testing.T) {
	w := oneAttempt(0, func(c *jsapi.ConsumerConfig) { c.DeliverPolicy = jsapi.DeliverNew })
	w.publish(fakeMessage{subject: "a.b", size: 3})
	w.cold = true
	w.proposeFor("leaving", "1")
	w.commit()
	w.proposeReset(1) // This deliver policy allows no sequence.

	w.listen("leaving", 0)
	w.cold = false
	w.finishRead(0)
	w.proposeFor("in", "10")
	w.expectEachMessageOnce(t)
}

// expectEachMessageOnce lets the consumer finish, and checks that it has sent the messages of the stream once and in order.
func (w *fakeWorld) expectEachMessageOnce(t *testing.T) {
	t.Helper()
	w.commit()
	w.tick(2 * RetryNanos)

	var got []uint64
	for _, m := range w.sent {
		ack, _ := jsapi.ParseAckReply(m.reply)
		got = append(got, ack.StreamSeq)
	}
	if want := []uint64{1, 2}[:w.stream.Last()]; !slices.Equal(got, want) {
		t.Errorf("the messages %v were sent, want %v", got, want)
	}
}
