package api

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"weir/node/internal/fairshare"
	"weir/node/jetstream/internal/api/msgget"
	"weir/spec/gate"
)

var batchRequests = []string{`{"seq":1,"batch":2000}`, `{"multi_last":["a.*"]}`}

// batchWorld has a stream with the given number of messages. Barriers, reads and turns are deferred.
func batchWorld(t *testing.T, messages int) *world {
	w := newWorld()
	w.mustRequest(t, "STREAM.CREATE.S", `{"name":"S","subjects":["a.*"],"allow_direct":true}`)
	for i := range messages {
		w.publish(fmt.Sprintf("a.%d", i), nil, []byte("x"))
	}
	w.deferring, w.replies = true, nil
	return w
}

func (w *world) directGets(count int, body string) {
	for range count {
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.DIRECT.GET.S"), Reply: []byte("_INBOX.1"), Body: []byte(body)})
	}
}

// round runs what is deferred now, but not what that defers in turn.
func (w *world) round() {
	deferred := w.deferred
	w.deferred = nil
	for _, f := range deferred {
		f()
	}
}

func (w *world) statuses(code string) (count int) {
	for _, reply := range w.replies {
		if bytes.HasPrefix(reply.header, []byte("NATS/1.0 "+code)) {
			count++
		}
	}
	return count
}

// TestBatchWaitsForItsTurnAfterReading pauses the account while the disk is reading. Completed reads must not drive the batch on.
func TestBatchWaitsForItsTurnAfterReading(t *testing.T) {
	for _, body := range batchRequests {
		w := batchWorld(t, 3)
		w.directGets(1, body)
		w.round() // the barrier
		w.busy = true
		w.round() // the reads
		early := len(w.replies)
		if w.drain(); early != 0 || len(w.replies) != 4 {
			t.Errorf("%s: %d answers during the pause, %d in all", body, early, len(w.replies))
		}
	}
}

func TestBatchesInProgressAreBounded(t *testing.T) {
	const requests = 1000
	for _, body := range batchRequests {
		w := batchWorld(t, 1)
		w.directGets(requests, body)
		w.round()
		reading := len(w.deferred)
		if w.drain(); reading != fairshare.RunningMax || w.statuses("204") != requests {
			t.Errorf("%s: %d read at once, %d completed", body, reading, w.statuses("204"))
		}
	}
}

func TestLargeBatchRequestsDoNotPileUp(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const requests = 2*fairshare.RunningMax + fairshare.BytesMax/500_000
	w := batchWorld(t, 1)
	w.directGets(requests, batchRequests[1]+strings.Repeat(" ", 500_000))
	w.drain()
	if completed, refused := w.statuses("204"), w.statuses("503"); refused == 0 || completed <= fairshare.RunningMax || completed+refused != requests {
		t.Errorf("%d completed, %d refused", completed, refused)
	}
}

// TestEveryEndOfABatchFreesItsPlace ends more batches than may run at once in each way, and then expects another one to complete.
func TestEveryEndOfABatchFreesItsPlace(t *testing.T) {
	for _, end := range []struct {
		body             string
		gone, unreadable bool
	}{
		{body: batchRequests[0], gone: true},
		{body: batchRequests[1], gone: true},
		{body: batchRequests[0], unreadable: true},
		{body: batchRequests[1], unreadable: true},
		{body: `{"seq":9999,"batch":1}`},
		{body: `{"next_by_subj":"a..b","batch":1}`},
		{body: `{"multi_last":["b"]}`},
	} {
		w := batchWorld(t, 2*msgget.StepMessagesMax)
		w.gone, w.unreadable = end.gone, map[uint64]bool{2: end.unreadable}
		w.directGets(fairshare.RunningMax+1, end.body)
		w.drain()
		w.gone, w.replies = false, nil
		w.directGets(1, `{"seq":1,"batch":1}`)
		if w.drain(); w.statuses("204") != 1 {
			t.Errorf("after %+v: %d answers", end, len(w.replies))
		}
	}
}
