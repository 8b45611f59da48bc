package api

import (
	"encoding/json"
	"fmt"
	"testing"

	"weir/model/jsapi"
	"weir/spec/gate"
)

// TestScansOfManySubjectsTakeStepsAndStayExact changes the stream after every step of a request.
func TestScansOfManySubjectsTakeStepsAndStayExact(t *testing.T) {
	gate.Only(t, "builds a large state")

	const subjects = 3 * fillBudget
	w := newWorld()
	w.mustRequest(t, "STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","subjects":["a.>"],"max_msgs":%d}`, subjects))
	published := 0
	publish := func() {
		published++
		w.publish(fmt.Sprintf("a.%d.x", published*7919%100_003), nil, nil)
	}
	for range subjects {
		publish()
	}
	ask := func(request, body string, answer any) {
		w.deferring, w.replies = true, nil
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API." + request), Reply: []byte("_INBOX.1"), Body: []byte(body)})
		steps := 0
		for ; len(w.deferred) > 0; steps++ {
			w.deferring = false
			for range 50 {
				publish() // also removes the oldest subject
			}
			next := w.deferred[0]
			w.deferring, w.deferred = true, w.deferred[1:]
			next()
		}
		if err := json.Unmarshal(w.replies[0].body, answer); err != nil || steps <= subjects/fillBudget || w.api.scans.Busy() > 0 {
			t.Fatalf("%s took %d steps: %v", request, steps, err)
		}
	}
	var info jsapi.StreamInfo
	ask("STREAM.INFO.S", `{"subjects_filter":"a.*.x"}`, &info)
	listed := map[string]uint64{}
	for _, c := range info.State.Subjects {
		listed[c.Subject] = c.Msgs
	}
	for seq := info.State.FirstSeq; seq <= info.State.LastSeq; seq++ {
		if listed[fmt.Sprintf("a.%d.x", seq*7919%100_003)] != 1 || len(listed) != subjects {
			t.Fatalf("%d subjects are listed, want %d with that of message %d", len(listed), subjects, seq)
		}
	}
	var consumer jsapi.ConsumerInfo
	ask("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"filter_subject":"a.*.x","deliver_policy":"last_per_subject"}}`, &consumer)
	if consumer.NumPending != subjects || consumer.Delivered.Stream != uint64(published-subjects) {
		t.Errorf("the consumer has %d messages after %d", consumer.NumPending, consumer.Delivered.Stream)
	}
}
