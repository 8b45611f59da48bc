package delivery

import (
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
)

// parkedWorld returns a consumer with that many no_wait requests of a client whose write is not applied.
func parkedWorld(requests int) *fakeWorld {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, InactiveThreshold: time.Millisecond})
	w.listen("in", 1)
	w.writes = map[uint64]uint64{7: 1}
	for range requests {
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(`{"no_wait":true}`), Client: 7})
	}
	w.commit()
	return w
}

func TestParkedRequestGetsOneAnswer(t *testing.T) {
	for _, c := range []struct {
		name, want string
		event      func(w *fakeWorld)
	}{
		{name: "new leader", want: jsapi.StatusNoMessages, event: func(w *fakeWorld) { w.dispatcher.StreamLost(w.now, testGroup) }},
		{name: "shutdown", want: jsapi.StatusNoMessages, event: func(w *fakeWorld) { w.dispatcher.Shutdown(w.now) }},
		{name: "deletion", want: jsapi.StatusConsumerDeleted, event: func(w *fakeWorld) { w.dispatcher.StreamDeleted(w.now, testGroup) }},
		{name: "sync after the inactive threshold", want: "$JS.ACK", event: func(w *fakeWorld) {
			w.tick(2 * pullIdleNanosMin)
			w.decided = 1
			w.publish(fakeMessage{subject: "a.b"})
			w.dispatcher.Applied(testGroup)
		}},
	} {
		w := parkedWorld(1)
		c.event(w)
		w.commit()
		prompt := w.history()
		w.tick(int64(time.Second))
		if len(w.sent) != 1 || !strings.Contains(prompt, c.want) {
			t.Errorf("%s: sent%s\nwant %s at once", c.name, w.history(), c.want)
		}
	}
}

func TestParkedRequestsAreBounded(t *testing.T) {
	if w := parkedWorld(parkedMax + 1); len(w.sent) != 1 || !strings.Contains(w.history(), jsapi.StatusNoMessages) {
		t.Errorf("sent:%s", w.history())
	}
}
