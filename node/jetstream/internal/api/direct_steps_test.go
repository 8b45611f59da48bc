package api

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/jetstream/internal/api/msgget"
)

// TestLongBatchesAreSentInSteps asks for more messages than one step sends, in both ways. Others are served between the steps. Once the
// client has gone nothing more is read for it.
func TestLongBatchesAreSentInSteps(t *testing.T) {
	const messages, stepMax = 1000, msgget.StepMessagesMax
	w := newWorld()
	w.mustRequest(t, "STREAM.CREATE.S", `{"name":"S","subjects":["a.*"],"allow_direct":true}`)
	for i := range messages {
		w.publish(fmt.Sprintf("a.%d", i), nil, []byte("x"))
	}
	w.deferring = true
	for _, body := range []string{`{"seq":1,"batch":2000}`, `{"multi_last":["a.*"]}`} {
		w.replies = nil
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.DIRECT.GET.S"), Reply: []byte("_INBOX.1"), Body: []byte(body)})
		steps := 0
		for ; len(w.deferred) > 0; steps++ {
			before := len(w.replies)
			next := w.deferred[0]
			w.deferred = w.deferred[1:]
			if next(); len(w.replies)-before > stepMax+1 {
				t.Fatalf("%s: one step sends %d messages", body, len(w.replies)-before)
			}
		}
		if len(w.replies) != messages+1 || steps < messages/stepMax {
			t.Errorf("%s: %d answers in %d steps", body, len(w.replies), steps)
		}
	}
	w.gone, w.replies = true, nil
	w.request("DIRECT.GET.S", nil, `{"seq":1,"batch":2000}`)
	if len(w.replies) > stepMax {
		t.Errorf("%d answers for nobody", len(w.replies))
	}
}

// TestNoResponseIsBuiltWithoutAReceiver has requests wait for their turn while the client goes.
func TestNoResponseIsBuiltWithoutAReceiver(t *testing.T) {
	w := filledWorld(t, 3)
	w.busy = true
	for _, gone := range []bool{false, true} {
		w.gone = gone
		if got, _ := w.request("STREAM.INFO.S", nil, ""); (len(got) == 0) != gone {
			t.Errorf("gone: %v, %d answers", gone, len(got))
		}
	}
}

// TestLargeRequestThatNobodyAnswersWaits queues a large direct get for a stream that does not exist, and expects a 503.
func TestLargeRequestThatNobodyAnswersWaits(t *testing.T) {
	w := filledWorld(t, 3)
	w.busy = true
	got, outcome := w.request("DIRECT.GET.MISSING", nil, strings.Repeat(" ", largeBytes))
	if len(got) != 1 || string(got[0].header) != "NATS/1.0 503\r\n\r\n" || outcome != Handled {
		t.Errorf("%q, outcome %d", got, outcome)
	}
}

// TestLongSearchesContinueInLaterSteps searches thousands of subjects with a pattern that matches only the first, or none. Other clients
// are served during the search.
func TestLongSearchesContinueInLaterSteps(t *testing.T) {
	w := newWorld()
	w.mustRequest(t, "STREAM.CREATE.S", `{"name":"S","subjects":["a.>"],"allow_direct":true}`)
	w.publish("a.0.first", nil, []byte("x"))
	for i := range 4 * msgget.SearchBudget {
		w.publish(fmt.Sprintf("a.%d", i), nil, nil)
	}
	w.deferring = true
	for _, c := range []struct{ request, body, want string }{
		{"DIRECT.GET.S", `{"last_by_subj":"a.*.*"}`, "Nats-Sequence: 1\r\n"},
		{"DIRECT.GET.S", `{"last_by_subj":"*.*.none"}`, "404 Message Not Found"},
		{"DIRECT.GET.S", `{"seq":2,"next_by_subj":"a.*.*"}`, "404 Message Not Found"},
		{"STREAM.MSG.GET.S", `{"last_by_subj":"a.*.*"}`, `"seq":1,`},
		{"STREAM.MSG.GET.S", `{"seq":2,"next_by_subj":"a.*.*"}`, "no message found"},
	} {
		w.replies = nil
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API." + c.request), Reply: []byte("_INBOX.1"), Body: []byte(c.body)})
		steps := 1
		for ; len(w.deferred) > 0; steps++ {
			next := w.deferred[0]
			w.deferred = w.deferred[1:]
			next()
		}
		if len(w.replies) != 1 || !strings.Contains(string(w.replies[0].header)+string(w.replies[0].body), c.want) {
			t.Errorf("%s %s: %q", c.request, c.body, w.replies)
		}
		if steps < 2 {
			t.Errorf("%s %s: one step", c.request, c.body)
		}
	}
}
