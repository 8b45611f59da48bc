package delivery

import (
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/stream"
)

// barrierWorld has a consumer whose leader is confirmed only by confirm, and an inbox.
type barrierWorld struct {
	*fakeWorld
	t  *testing.T
	id uint64
}

func newBarrierWorld(t *testing.T, id uint64, config jsapi.ConsumerConfig) barrierWorld {
	w := barrierWorld{newWorld(), t, id}
	w.replicated, w.listeners["in"] = true, 1
	config.Name, config.AckPolicy = "C", jsapi.AckExplicit
	w.createConsumer(id, &config)
	return w
}

func (w barrierWorld) poll() {
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: w.id, Reply: "in", Body: []byte(`{"batch":5,"no_wait":true}`)})
	w.dispatcher.Flush(w.now)
}

// expect applies what has been proposed, confirms nothing, and checks all that has been sent so far.
func (w barrierWorld) expect(want ...string) {
	w.t.Helper()
	for w.dispatcher.Flush(w.now); len(w.entry) > 0; w.dispatcher.Flush(w.now) {
		w.applyEntry()
	}
	w.dispatcher.Audit()
	if !slices.EqualFunc(w.sent, want, func(m sent, want string) bool { return strings.Contains(m.text(), want) }) {
		w.t.Fatalf("sent:%s\nwant %q", w.history(), want)
	}
}

const (
	aDelivery  = "$JS.ACK"
	noMessages = jsapi.StatusNoMessages
)

func TestEmptyPollWaitsForItsBarrier(t *testing.T) {
	job := fakeMessage{subject: "job"}
	for _, c := range []struct {
		name      string
		meanwhile func(w barrierWorld)
		want      []string
	}{
		{name: "nothing happens", meanwhile: func(barrierWorld) {}, want: []string{noMessages}},
		{name: "the barrier applies a message", meanwhile: func(w barrierWorld) { w.publish(job) }, want: []string{aDelivery, noMessages}},
		{name: "the leader is replaced", want: []string{jsapi.StatusLeadershipChange},
			meanwhile: func(w barrierWorld) { w.dispatcher.StreamLost(w.now, testGroup) }},
		{name: "the barrier fails", want: []string{noMessages}, meanwhile: func(w barrierWorld) {
			w.dispatcher.LeaderConfirmed(w.now, testGroup, w.id, w.confirmations[0].token, false)
			w.confirmations = nil
			w.expect()
			w.now += RetryNanos
			w.dispatcher.Tick(w.now)
			w.expect()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newBarrierWorld(t, 1, jsapi.ConsumerConfig{})
			w.poll()
			w.expect()
			c.meanwhile(w)
			w.confirm()
			w.expect(c.want...)
		})
	}
}

func TestBarrierCoversNoLaterRequest(t *testing.T) {
	w := newBarrierWorld(t, 1, jsapi.ConsumerConfig{MaxWaiting: 1})
	w.poll()
	w.poll()
	w.dispatcher.LeaderConfirmed(w.now, testGroup, w.id, w.confirmations[0].token, true)
	w.expect(noMessages)
	w.confirm()
	w.expect(noMessages, noMessages)
}

func TestFetchThatFindsMessagesNeedsNoBarrier(t *testing.T) {
	w := newBarrierWorld(t, 1, jsapi.ConsumerConfig{})
	w.publish(fakeMessage{subject: "job"})
	w.poll()
	w.expect(aDelivery, noMessages)
	if len(w.confirmations) > 0 {
		t.Error("it has asked for a barrier")
	}
}

func TestEarlierDeliverIsNoBarrier(t *testing.T) {
	w := newBarrierWorld(t, 1, jsapi.ConsumerConfig{})
	w.publish(fakeMessage{subject: "job"})
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: w.id, Reply: "in", Body: []byte("1")})
	w.dispatcher.Flush(w.now)
	w.poll()
	w.expect(aDelivery)
	w.confirm()
	w.expect(aDelivery, noMessages)
}

func TestLocalDeliverIsNoBarrier(t *testing.T) {
	const local = 1<<62 | 1
	if !stream.IsLocal(local) {
		t.Fatal("the consumer is not local")
	}
	w := newBarrierWorld(t, local, jsapi.ConsumerConfig{})
	w.publish(fakeMessage{subject: "job"})
	w.poll()
	w.expect(aDelivery)
	w.confirm()
	w.expect(aDelivery, noMessages)
}

func TestHeldRequestIsNotBlockedByMaxAckPending(t *testing.T) {
	w := newBarrierWorld(t, 1, jsapi.ConsumerConfig{MaxAckPending: 1})
	w.publish(fakeMessage{subject: "job"})
	w.poll()
	w.expect(aDelivery, noMessages)

	w.poll()
	w.publish(fakeMessage{subject: "job"})
	w.confirm()
	w.expect(aDelivery, noMessages, noMessages)
}

func TestHeldRequestsAreBounded(t *testing.T) {
	w := newBarrierWorld(t, 1, jsapi.ConsumerConfig{})
	for range WaitingMax + 1 {
		w.poll()
	}
	w.expect(jsapi.StatusMaxWaiting)
}
