package delivery

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/spec/gate"
)

// A Deliver continues with new messages after the redeliveries, so a client that keeps rejecting one message must not get a full batch
// each time.
func TestRedeliveriesBringNoNewMessagesBeyondAckPendingMax(t *testing.T) {
	gate.Only(t, "delivers very many messages")

	for _, c := range []struct{ name, deliverTo, pull string }{
		{"pull", "", `{"batch":100}`}, {"pull with max_bytes", "", `{"batch":100,"max_bytes":1000000}`}, {"push", "inbox", ""},
	} {
		w := newWorld()
		w.stream.messages = slices.Repeat([]fakeMessage{{subject: "a"}}, consumer.AckPendingMax+1000)
		w.createConsumer(1, &jsapi.ConsumerConfig{
			Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxAckPending: -1, DeliverSubject: c.deliverTo,
		})
		state := w.states[0]
		for state.Deliverable() {
			state.Deliver(w.batch(), consumer.Request{Count: consumer.DeliverMax})
		}
		w.listen("inbox", 1)
		if c.pull != "" {
			w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "inbox", Body: []byte(c.pull)})
		}
		for seq := uint64(1); seq <= 3; seq++ {
			w.entry = append(w.entry, command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: seq, ConsumerSeq: seq})
			w.commit()
		}
		if len(w.sent) != 3 || state.NumAckPending() != consumer.AckPendingMax {
			t.Errorf("%s: %d messages were sent for 3 NAKs, and %d are pending", c.name, len(w.sent), state.NumAckPending())
		}
	}
}

func TestWaitingRequestsAroundTheirBound(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone, MaxWaiting: 2 * WaitingMax})
	w.listen("a", 1)
	w.listen("b", 1)
	for range WaitingMax {
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "a", Body: nil})
	}
	w.pull("b", "")
	expect(t, w.took(), "b 409")
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	w.pull("b", "") // takes the place of the one that was served
	expect(t, w.took(), "a")
	for range WaitingMax {
		w.publish(fakeMessage{subject: "s"})
	}
	w.commit()
	if waiting, _ := w.dispatcher.Activity(testGroup, 1); waiting != 0 || w.took() != strings.Repeat("a, ", WaitingMax-1)+"b" {
		t.Errorf("not every request got one message in its turn; %d still wait", waiting)
	}
}

// A text that was clipped must not turn into the name of a group or a pin.
func TestTermsAroundTheirBound(t *testing.T) {
	if jsapi.ValidGroupName(strings.Repeat("g", termBytesMax)) || len(jsapi.EventID(1, 2)) >= termBytesMax {
		t.Fatal("a group or a pin id can be as long as a clipped text")
	}
	for n := termBytesMax - 1; n <= termBytesMax+1; n++ {
		text := strings.Repeat("x", n)
		if got, want := termsOf(&jsapi.PullRequest{Group: text, ID: text}), text[:min(n, termBytesMax)]; got.group != want || got.pin != want {
			t.Errorf("of %d bytes a request keeps %d and %d", n, len(got.group), len(got.pin))
		}
		w := grouped(jsapi.PriorityPinnedClient)
		w.pull("a", `{"batch":1,"group":"g","id":"`+text+`"}`)
		w.publish(fakeMessage{subject: "s"})
		w.commit()
		expect(t, w.took(), "a 423")
	}
}

func TestRatesAroundTheirBound(t *testing.T) {
	const messages = 4
	for _, bits := range []uint64{8*rateMax - 1, 8 * rateMax, 8*rateMax + 1, math.MaxUint64} {
		w := newWorld()
		w.stream.messages = slices.Repeat([]fakeMessage{{subject: "s", size: burstBytes / 2}}, messages)
		w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckNone, DeliverSubject: "a", RateLimitBitsSec: bits})
		w.listen("a", 1)
		w.commit()
		atOnce := len(w.sent)
		if w.tick(messages * paceNanos); atOnce == 0 || (atOnce == messages) != (bits >= 8*rateMax) || len(w.sent) != messages {
			t.Errorf("%d bits per second: %d messages at once, %d in all", bits, atOnce, len(w.sent))
		}
	}
}
