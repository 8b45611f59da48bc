package delivery

import (
	"slices"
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
		{name: "shutdown", want: jsapi.StatusNoMessages, event: func(w *fakeWorld) { w.shutdown() }},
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

// The client has published two messages, which are not applied when its requests arrive.
func TestUnparkedRequestWaitsOnlyForItsDeliver(t *testing.T) {
	const (
		one     = `{"batch":1,"no_wait":true}`
		many    = `{"batch":5,"no_wait":true}`
		bounded = `{"batch":5,"no_wait":true,"max_bytes":1000}`
		patient = `{"batch":1}`
		oneAck  = `,"max_ack_pending":1`
		message = "$JS.ACK"
		nothing = jsapi.StatusNoMessages
	)
	for _, c := range []struct {
		name, config   string
		requests, want []string
		// then happens while the Deliver is being synced.
		then func(w *fakeWorld)
	}{
		{name: "room for both", requests: []string{one, one}, want: []string{message, message}},
		{name: "room for one", config: oneAck, requests: []string{one, one}, want: []string{message, nothing}},
		{name: "batch above the room", config: oneAck, requests: []string{many}, want: []string{message, nothing}},
		{name: "max_bytes", config: oneAck, requests: []string{bounded, bounded}, want: []string{message, nothing, nothing}},
		{name: "other requests go on waiting", config: oneAck, requests: []string{patient, patient, one}, want: []string{message, nothing}},
		{name: "proposals are dropped", requests: []string{one}, want: []string{nothing},
			then: func(w *fakeWorld) {
				w.drops = true
				w.tick(int64(ownWriteWait))
			}},
		{name: "slow sync", requests: []string{many}, want: []string{message, message, nothing},
			then: func(w *fakeWorld) { w.tick(int64(ownWriteWait)) }},
		{name: "new leader", requests: []string{one}, want: []string{nothing},
			then: func(w *fakeWorld) { w.dispatcher.StreamLost(w.now, testGroup) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := worldWith(t, `"ack_policy":"explicit","ack_wait":30000000000,"max_deliver":-1`+c.config)
			w.listen("in", 1)
			w.writes = map[uint64]uint64{7: 1}
			for _, body := range c.requests {
				w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(body), Client: 7})
			}
			w.commit()

			w.publish(fakeMessage{subject: "a.b"})
			w.publish(fakeMessage{subject: "a.b"})
			w.decided = 1
			w.dispatcher.Applied(testGroup)
			w.dispatcher.Flush(w.now)
			if c.then != nil {
				c.then(w)
			}
			w.commit()

			if !slices.EqualFunc(w.sent, c.want, func(m sent, want string) bool { return strings.Contains(m.text(), want) }) {
				t.Errorf("sent:%s\nwant %q", w.history(), c.want)
			}
		})
	}
}

func TestParkedRequestsAreBounded(t *testing.T) {
	if w := parkedWorld(parkedMax + 1); len(w.sent) != 1 || !strings.Contains(w.history(), jsapi.StatusNoMessages) {
		t.Errorf("sent:%s", w.history())
	}
}

func TestStoppingServerParksNoRequest(t *testing.T) {
	w := parkedWorld(0)
	w.shutdown()
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(`{"no_wait":true}`), Client: 7})
	if !strings.Contains(w.history(), jsapi.StatusNoMessages) {
		t.Errorf("sent%s\nwant an answer at once", w.history())
	}
}
