package delivery

import (
	"slices"
	"testing"
	"time"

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
