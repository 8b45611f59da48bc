package delivery

import (
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
)

// A Deliver continues with new messages after the redeliveries, so a client that keeps rejecting one message must not get a full batch
// each time.
func TestRedeliveriesBringNoNewMessagesBeyondAckPendingMax(t *testing.T) {
	for _, c := range []struct{ name, deliverTo, pull string }{
		{"pull", "", `{"batch":100}`}, {"pull with max_bytes", "", `{"batch":100,"max_bytes":1000000}`}, {"push", "inbox", ""},
	} {
		w := newWorld()
		w.stream.messages = slices.Repeat([]fakeMessage{{subject: "a"}}, 2*consumer.AckPendingMax)
		w.createConsumer(1, &jsapi.ConsumerConfig{
			Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxAckPending: -1, DeliverSubject: c.deliverTo,
		})
		state := w.states[0]
		for state.Deliverable() {
			state.Deliver(w.batch(), consumer.Request{Count: 1000})
		}
		w.listen("inbox", 1)
		if c.pull != "" {
			w.desk.Pull(w.now, PullRequest{testGroup, 1, "inbox", []byte(c.pull)})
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
