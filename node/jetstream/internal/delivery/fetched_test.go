package delivery

import (
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
)

func TestReadThatNoMessageAwaitsIsDiscarded(t *testing.T) {
	w := coldWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.commit()
	w.dispatcher.find(testGroup, 1).out.reset()

	w.finishReads(func(int) int { return 0 })
	if reading := w.dispatcher.Reading(testGroup, 1); reading || len(w.sent) > 0 {
		t.Errorf("reading: %t, after sending%s", reading, w.history())
	}
}

// The status for an oversized message joins a full outbox, and so moves the other messages while Fetched holds a pointer into the queue.
func TestOutboxMayMoveWhileAReadEnds(t *testing.T) {
	const messages = 8
	w := newWorld()
	w.cold = true
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, HeadersOnly: true})
	for range messages {
		w.publish(fakeMessage{subject: "a"})
	}
	w.listen("in", 1)
	pull := func() {
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(`{"batch":8}`)})
		w.commit()
	}
	pull()
	out := &w.dispatcher.find(testGroup, 1).out
	out.items = out.items[:messages:messages]
	r := out.firstMessage().request
	r.bounded, r.bytesLeft = true, 2000 // as if these messages had overtaken the measured ones
	w.stream.messages[2].header = "NATS/1.0\r\nLong: " + strings.Repeat("x", 2000) + "\r\n\r\n"

	w.finishRead(0) // starts the other reads
	w.finishRead(3) // the fifth message, which will take the place of the third
	w.finishReads(func(int) int { return 0 })
	if len(w.sent) != 3 || w.sent[2].reply != "" {
		t.Fatalf("sent%s\nwant two messages and a status", w.history())
	}

	w.cold = false
	pull()
	if strings.Count(w.history(), "$JS.ACK.S.C.1.") != messages {
		t.Errorf("sent%s\nwant a first delivery of each message", w.history())
	}
}

func TestSizesOfRemovedMessagesAreForgotten(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", HeadersOnly: true})
	w.publish(fakeMessage{subject: "a"})
	m := &w.dispatcher.find(testGroup, 1).pull.measured
	m.sizes, m.reads = map[messageID]int{}, map[uint64]messageID{}
	for seq := range uint64(measuredSizes) {
		m.sizes[messageID{seq: seq}] = headersOnlyBytesMin
	}

	w.listen("in", 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte(`{"batch":2,"max_bytes":1000}`)})
	w.commit()
	if len(m.sizes) > 0 || len(w.sent) != 1 {
		t.Errorf("%d sizes are kept after sending%s", len(m.sizes), w.history())
	}
}
