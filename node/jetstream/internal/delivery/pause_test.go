package delivery

import (
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
)

// TestPausedConsumerKeepsRequestsWaiting has a request get its message when the pause ends, and not before.
func TestPausedConsumerKeepsRequestsWaiting(t *testing.T) {
	w := newWorld()
	until := jsapi.Time(w.now + int64(time.Minute))
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, PauseUntil: &until})
	w.publish(fakeMessage{subject: "a"})
	w.listen("inbox", 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: nil})
	w.tick(int64(time.Minute) - 1)
	if len(w.sent) > 0 {
		t.Fatalf("paused, and sent %s", w.sent[0].text())
	}
	w.tick(1)
	if len(w.sent) != 1 {
		t.Fatalf("%d messages were sent after the pause", len(w.sent))
	}
}

// TestPausedConsumerAnswersNoWaitPulls has a request with no_wait end at once.
func TestPausedConsumerAnswersNoWaitPulls(t *testing.T) {
	w := newWorld()
	until := jsapi.Time(w.now + int64(time.Minute))
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, PauseUntil: &until})
	w.publish(fakeMessage{subject: "a"})
	w.listen("inbox", 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: []byte(`{"no_wait":true}`)})
	w.tick(1)
	if len(w.sent) != 1 || !strings.Contains(w.sent[0].text(), "404 No Messages") {
		t.Fatalf("%d answers", len(w.sent))
	}
}
