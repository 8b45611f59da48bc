package consumer

import (
	"strings"
	"testing"

	"weir/model/jsapi"
)

// All messages seem older than the consumer, as in a mirror that lags, or after a clock was set back.
func TestResumedWatcherSkipsNoUpdateWithAnOldTimestamp(t *testing.T) {
	const storedAt, createdAt, gap = 10, 20, 1000
	for _, c := range []struct {
		name     string
		subjects string
		// The client has received so many messages, up to the sequence last.
		received, last uint64
		wantExact      bool
		wantPending    uint64
	}{
		{name: "before its initial values", subjects: "a b b", wantExact: true, wantPending: 2},
		{name: "among its initial values", subjects: "a b b", received: 1, last: 1, wantExact: true, wantPending: 1},
		{name: "before two updates of a key", subjects: "a a a", received: 1, last: 1, wantPending: 2},
		{name: "after an update of another key", subjects: "a a b b", received: 2, last: 2, wantPending: 2},
		{name: "before one update of each key", subjects: "a b a b", received: 2, last: 2, wantExact: true, wantPending: 2},
	} {
		log := &fakeLog{}
		for subject := range strings.FieldsSeq(c.subjects) {
			log.store(subject, storedAt, 1)
		}
		config := &jsapi.ConsumerConfig{AckPolicy: jsapi.AckNone, DeliverPolicy: jsapi.DeliverLastPerSubject}
		s := New(Params{ID: 1, Name: "C", Config: config}, log, createdAt)

		exact := s.ContinueAfter(ClientPosition{Consumer: c.received, Stream: c.last, Time: storedAt}, gap)
		if exact != c.wantExact || s.NumPending() != c.wantPending {
			t.Errorf("%s: exact %t with %d pending, want %t with %d", c.name, exact, s.NumPending(), c.wantExact, c.wantPending)
		}
	}
}
