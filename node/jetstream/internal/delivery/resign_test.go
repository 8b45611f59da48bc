package delivery

import (
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/model/rules"
)

// fetchFour asks consumer 1 for four messages, unless it pushes them.
func (w *fakeWorld) fetchFour() {
	if !w.states[0].Config().Push() {
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(`{"batch":4,"no_wait":true}`)})
	}
	w.dispatcher.Flush(w.now)
}

// coldWorld has an interest stream with four messages on its disk, and a Deliver for them in the log.
func coldWorld(config jsapi.ConsumerConfig) *fakeWorld {
	w := newWorld()
	w.retains, w.cold, w.rules = true, true, rules.Latest
	config.Name = "C"
	w.createConsumer(1, &config)
	for range 4 {
		w.publish(fakeMessage{subject: "a"})
	}
	w.listen("in", 1)
	w.fetchFour()
	return w
}

func TestHandoverThatCannotWaitUndoesTheDeliverInFlight(t *testing.T) {
	w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.cold = false
	w.dispatcher.Resign(w.now, testGroup)
	w.dispatcher.StreamLost(w.now, testGroup)
	w.applyEntry()

	w.dispatcher.StreamLed(w.now, testGroup)
	w.expectSent(t, "1/1 2/1 3/1 4/1")
}

func TestHandoverCostsACumulativeConsumerNoAttempt(t *testing.T) {
	for _, pushTo := range []string{"in", ""} {
		w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: pushTo, AckPolicy: jsapi.AckAll, AckWait: time.Hour, MaxDeliver: 1})
		w.commit()
		w.finishRead(0)
		w.dispatcher.Resign(w.now, testGroup)
		w.applyEntry()

		w.dispatcher.StreamLost(w.now, testGroup)
		w.cold = false
		w.dispatcher.StreamLed(w.now, testGroup)
		w.fetchFour()
		w.expectSent(t, "1/1 2/1 3/1 4/1")
	}
}

func TestRemovalBeforeAResetDoesNotShiftLaterSequences(t *testing.T) {
	w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.commit()
	w.proposeReset(4)
	w.commit()
	w.remove(1)
	w.finishReads(func(int) int { return 0 })
	if last := w.sent[len(w.sent)-1]; !strings.HasPrefix(last.reply, "$JS.ACK.S.C.1.4.1.") {
		t.Errorf("sent%s\nwant the consumer sequence 1 last", w.history())
	}
}
