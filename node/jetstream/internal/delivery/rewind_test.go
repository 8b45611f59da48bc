package delivery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/jsapi"
)

// rewind calls RewindUnsent, and returns the number of its commands.
func (w *fakeWorld) rewind() (proposed int) {
	w.dispatcher.RewindUnsent(w.now, testGroup, func(c *command.Command, ended func()) {
		proposed++
		w.entry = append(w.entry, *c)
		w.rewindEnded = ended
	})
	return proposed
}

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
	w.retains, w.cold = true, true
	config.Name = "C"
	w.createConsumer(1, &config)
	for range 4 {
		w.publish(fakeMessage{subject: "a"})
	}
	w.listen("in", 1)
	w.fetchFour()
	return w
}

func TestHandoverSkipsNoMessageWithoutAcks(t *testing.T) {
	for _, c := range []struct {
		name, pushTo        string
		inFlight, staysHere bool
	}{
		{name: "pull"},
		{name: "push", pushTo: "in"},
		{name: "Deliver in flight", inFlight: true},
		{name: "failed handover", staysHere: true},
	} {
		w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: c.pushTo})
		if !c.inFlight {
			w.commit()
			w.finishRead(0)
		}

		w.rewind()
		w.dispatcher.Flush(w.now)
		w.dispatcher.Audit()
		w.applyEntry()
		if len(w.settled) != len(w.sent) {
			t.Errorf("%s: the stream may remove %v after sending%s", c.name, w.settled, w.history())
		}
		if !c.staysHere {
			w.dispatcher.StreamLost(w.now, testGroup)
			w.dispatcher.StreamLed(w.now, testGroup)
			w.fetchFour()
		}
		w.commit()
		w.finishReads(func(int) int { return 0 })
		w.commit()

		var got []string
		for _, s := range w.sent {
			if numbers, delivered := strings.CutPrefix(s.reply, "$JS.ACK.S.C.1."); delivered {
				got = append(got, numbers[:3])
			}
		}
		if !slices.Equal(got, []string{"1.1", "2.2", "3.3", "4.4"}) || !slices.Equal(w.settled, []uint64{1, 2, 3, 4}) {
			t.Errorf("%s: settled %v, and sent%s", c.name, w.settled, w.history())
		}
	}
}

func TestHandoverCostsAPushConsumerNoAttempt(t *testing.T) {
	w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: "in", AckPolicy: jsapi.AckAll, AckWait: time.Hour, MaxDeliver: 1})
	w.commit()
	w.finishRead(0)
	w.rewind()
	w.applyEntry()

	w.dispatcher.StreamLost(w.now, testGroup)
	w.cold = false
	w.dispatcher.StreamLed(w.now, testGroup)
	w.commit()
	if len(w.sent) != 4 {
		t.Errorf("sent%s\nwant all four messages", w.history())
	}
}

func TestHandoverLeavesOtherConsumersAlone(t *testing.T) {
	for _, c := range []struct {
		name   string
		config jsapi.ConsumerConfig
		event  func(*fakeWorld)
	}{
		{name: "with acks", config: jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit}},
		{name: "ordered", config: jsapi.ConsumerConfig{MemoryStorage: true}},
		{name: "of a mirror", config: jsapi.ConsumerConfig{Direct: true}},
		{name: "of nats.js", config: *natsJSReader(jsapi.DeliverAll)},
		{name: "all sent", event: func(w *fakeWorld) { w.finishReads(func(int) int { return 0 }) }},
		{name: "rewinding", event: func(w *fakeWorld) { w.rewind() }},
		{name: "being changed", event: func(w *fakeWorld) { w.dispatcher.BarCredit(w.now, testGroup, 1) }},
		{name: "reset", event: func(w *fakeWorld) { w.proposeReset(3); w.applyEntry() }},
		{name: "deleted", event: func(w *fakeWorld) { w.states = nil }},
		{name: "not served", event: func(w *fakeWorld) { w.dispatcher.StreamLost(w.now, testGroup) }},
		{name: "during a send", event: func(w *fakeWorld) { w.dispatcher.sending++ }},
		{name: "confirmation refused", event: func(w *fakeWorld) { w.finishRead(0); w.refuses = true }},
	} {
		w := coldWorld(c.config)
		w.commit()
		if c.event != nil {
			c.event(w)
		}
		if w.rewind() != 0 {
			t.Errorf("%s: the consumer is rewound", c.name)
		}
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
