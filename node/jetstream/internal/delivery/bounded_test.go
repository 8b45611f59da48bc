package delivery

import (
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/jsapi"
)

// proposeFor sends a request in a step of its own, and applies nothing.
func (w *fakeWorld) proposeFor(inbox, body string) {
	w.listen(inbox, 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: []byte(body)})
	w.dispatcher.Flush(w.now)
}

func TestRunOfAnAbandonedRequestIsNotOvertaken(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckAll, AckWait: time.Hour, MaxDeliver: -1})
	for range 4 {
		w.publish(fakeMessage{subject: "a.b"})
	}
	w.proposeFor("first", `{"batch":2,"max_bytes":500}`)
	w.listen("first", 0)
	w.proposeFor("second", `{"batch":4,"max_bytes":500}`)
	w.commit()

	var got []uint64
	for _, m := range w.sent {
		if ack, ok := jsapi.ParseAckReply(m.reply); ok && ack.Delivered == 1 {
			got = append(got, ack.StreamSeq)
		}
	}
	if !slices.Equal(got, []uint64{1, 2, 3, 4}) {
		t.Errorf("sent:%s", w.history())
	}
}

func TestRemovalLetsNoLargerHeaderExceedMaxBytes(t *testing.T) {
	for _, policy := range []jsapi.AckPolicy{jsapi.AckExplicit, jsapi.AckNone} {
		w := newWorld()
		w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: policy, AckWait: time.Hour, MaxDeliver: -1, HeadersOnly: true})
		for range 4 {
			w.publish(fakeMessage{subject: "a.b", size: 1000})
		}
		w.publish(fakeMessage{subject: "a.b", header: "NATS/1.0\r\nName: a rather long value\r\n\r\n"})
		w.proposeFor("in", `{"batch":4,"max_bytes":230}`)
		w.remove(1)
		w.commit()

		if len(w.sent) != 4 || w.sent[3].reply != "" {
			t.Errorf("with the ack policy %v, want three messages and a status:%s", policy, w.history())
		}
	}
}

// The request waits at max_ack_pending. The next new message would fit into it, but the message of the NAK does not.
func TestNakInTheLogCostsHeadersOnlyNoConsumerSequence(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{
		Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxDeliver: -1, MaxAckPending: 1, HeadersOnly: true,
	})
	w.publish(fakeMessage{subject: "a.b", header: "NATS/1.0\r\nName: a value that is too long for the second request\r\n\r\n"})
	w.publish(fakeMessage{subject: "a.b", size: 1000})
	w.proposeFor("first", `{"batch":1}`)
	w.commit()

	nak := command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1}
	w.dispatcher.ExpectAck(testGroup, &nak)
	w.Propose(testGroup, &nak)
	w.proposeFor("second", `{"batch":1,"max_bytes":100}`)
	w.commit()

	if len(w.sent) != 2 || w.sent[1].reply != "" {
		t.Errorf("want one message and a status:%s", w.history())
	}
	if used := w.states[0].Delivered().Consumer; used != 1 {
		t.Errorf("one delivery has used %d consumer sequences", used)
	}
}
