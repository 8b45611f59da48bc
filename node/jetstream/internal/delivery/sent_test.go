package delivery

import (
	"slices"
	"testing"

	"weir/model/jsapi"
)

// TestMessagesWithoutAcksStayUntilTheyAreSent checks that a stream with interest retention is told of messages once they are sent, not
// while they are still being read.
func TestMessagesWithoutAcksStayUntilTheyAreSent(t *testing.T) {
	w := newWorld()
	w.retains, w.cold = true, true
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone})
	for range 4 {
		w.publish(fakeMessage{subject: "a"})
	}
	w.listen("inbox", 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: []byte("3")})
	w.commit()
	if len(w.sent) > 0 || len(w.settled) > 0 {
		t.Fatalf("%d messages sent, %v settled before any was read", len(w.sent), w.settled)
	}
	w.finishReads(func(int) int { return 0 })
	w.commit()
	if len(w.sent) != 3 || !slices.Equal(w.settled, []uint64{1, 2, 3}) {
		t.Fatalf("%d messages sent, %v settled", len(w.sent), w.settled)
	}
}

// TestNewLeaderSettlesWhatTheOldOneHandedOut changes the leader while a consumer without acks has an unsent handoff.
func TestNewLeaderSettlesWhatTheOldOneHandedOut(t *testing.T) {
	w := newWorld()
	w.retains, w.cold = true, true
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone})
	w.publish(fakeMessage{subject: "a"})
	w.listen("inbox", 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: nil})
	w.commit()
	w.dispatcher.StreamLost(w.now, testGroup)
	w.dispatcher.StreamLed(w.now, testGroup)
	w.commit()
	if !slices.Equal(w.settled, []uint64{1}) {
		t.Fatalf("%v settled", w.settled)
	}
}
