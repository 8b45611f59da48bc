package delivery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
)

// rewind calls Resign, and returns the number of its commands.
func (w *fakeWorld) rewind() (proposed int) {
	w.dispatcher.Resign(w.now, testGroup, func(c *command.Command, ended func()) {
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
		{name: "Deliver in flight", pushTo: "in", inFlight: true},
		{name: "failed handover", staysHere: true},
	} {
		w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: c.pushTo})
		w.commit()
		w.finishRead(0)
		want, settled := []string{"1.1", "2.2", "3.3", "4.4"}, []uint64{1, 2, 3, 4}
		if c.inFlight {
			w.publish(fakeMessage{subject: "a"})
			w.dispatcher.Flush(w.now)
			want, settled = append(want, "5.5"), append(settled, 5)
			if len(w.dispatcher.find(testGroup, 1).proposals) == 0 {
				t.Fatal("no Deliver is in flight")
			}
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
		if !slices.Equal(got, want) || !slices.Equal(w.settled, settled) {
			t.Errorf("%s: settled %v, and sent%s", c.name, w.settled, w.history())
		}
	}
}

func TestHandoverThatCannotWaitUndoesTheDeliverInFlight(t *testing.T) {
	w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.cold = false
	w.rewind()
	w.dispatcher.StreamLost(w.now, testGroup)
	w.applyEntry()

	w.dispatcher.StreamLed(w.now, testGroup)
	w.expectSent(t, "1/1 2/1 3/1 4/1")
}

func TestHandoverDoesNotLogALargeSelection(t *testing.T) {
	w := newWorld()
	w.cold = true
	at := consumer.Progress{Next: 1}
	for range stream.LocalSelectedMax + 5 {
		w.publish(fakeMessage{subject: "a"})
		at.Selected = append(at.Selected, at.Next)
		at.Next++
	}
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C"})
	w.states[0].Resume(&at, rules.V7)
	w.listen("in", 1)
	w.fetchFour()
	w.commit()
	if selected := w.states[0].NumSelected(); selected != stream.LocalSelectedMax+1 || w.rewind() != 0 {
		t.Errorf("%d messages are selected, want one too many for a rewind", selected)
	}
}

func TestHandoverCostsACumulativeConsumerNoAttempt(t *testing.T) {
	for _, pushTo := range []string{"in", ""} {
		w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: pushTo, AckPolicy: jsapi.AckAll, AckWait: time.Hour, MaxDeliver: 1})
		w.commit()
		w.finishRead(0)
		w.rewind()
		w.applyEntry()

		w.dispatcher.StreamLost(w.now, testGroup)
		w.cold = false
		w.dispatcher.StreamLed(w.now, testGroup)
		w.fetchFour()
		w.expectSent(t, "1/1 2/1 3/1 4/1")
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

func TestSecondHandoverDoesNotRepeatARewindInFlight(t *testing.T) {
	w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.cold = false
	if first, second := w.rewind(), w.rewind(); first != 1 || second != 0 {
		t.Fatalf("the handovers propose %d and %d rewinds, want 1 and 0", first, second)
	}
	w.dispatcher.StreamLost(w.now, testGroup)
	w.applyEntry()

	w.dispatcher.StreamLed(w.now, testGroup)
	w.expectSent(t, "1/1 2/1 3/1 4/1")
}
