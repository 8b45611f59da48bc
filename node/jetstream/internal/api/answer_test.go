package api

import (
	"strings"
	"testing"

	"weir/model/meta"
	"weir/model/stream"
)

// TestPanicInAReadCostsItsAnswerOnly makes every read of a stream's state panic. Each read-only request gets an error, the panic is
// reported, and once the bug is gone the same requests get the same responses as before.
func TestPanicInAReadCostsItsAnswerOnly(t *testing.T) {
	w := newWorld()
	w.request("STREAM.CREATE.S", nil, `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
	w.request("CONSUMER.CREATE.S.c", nil, `{"stream_name":"S","config":{"name":"c","ack_policy":"explicit"}}`)
	w.publish("s.a", nil, []byte("x"))
	reads := []struct{ tail, body string }{
		{"INFO", ""}, {"STREAM.INFO.S", ""}, {"STREAM.LIST", ""}, {"CONSUMER.INFO.S.c", ""}, {"CONSUMER.NAMES.S", ""}, {"CONSUMER.LIST.S", ""},
		{"STREAM.MSG.GET.S", `{"seq":1}`}, {"DIRECT.GET.S", `{"seq":1}`}, {"DIRECT.GET.S.s.a", ""},
		{"DIRECT.GET.S", `{"seq":1,"batch":2}`}, {"DIRECT.GET.S", `{"multi_last":["s.>"]}`},
	}
	ask := func(tail, body string) string {
		answers, _ := w.request(tail, nil, body)
		var text strings.Builder
		for _, a := range answers {
			text.Write(a.header)
			text.Write(a.body)
		}
		return text.String()
	}
	var before []string
	for _, r := range reads {
		before = append(before, ask(r.tail, r.body))
	}
	w.defective = true
	for i, r := range reads {
		w.panics = nil
		got := ask(r.tail, r.body)
		if len(w.panics) == 0 || got == before[i] || got == "" || r.tail != "STREAM.LIST" && !strings.Contains(got, "500") {
			t.Errorf("%s with a defect: %d panics, answer %q", r.tail, len(w.panics), got)
		}
	}
	w.defective = false
	for i, r := range reads {
		// The counts of requests and errors keep growing.
		if got := ask(r.tail, r.body); r.tail != "INFO" && got != before[i] {
			t.Errorf("%s after the defect:\n%s\nbefore:\n%s", r.tail, got, before[i])
		}
	}
}

func TestGetDoesNotGoOnWithAReplicaThatHasBeenReplaced(t *testing.T) {
	for _, body := range []string{`{"multi_last":["s.>"]}`, `{"last_by_subj":"s.>"}`, `{"seq":1,"batch":2}`} {
		w := newWorld()
		w.request("STREAM.CREATE.S", nil, `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
		w.publish("s.a", nil, []byte("x"))

		// The get passes its barrier, and then waits for its turn.
		w.replies, w.deferring = nil, true
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.DIRECT.GET.S"), Reply: []byte("_INBOX.1"), Body: []byte(body)})
		barrier := w.deferred[0]
		w.deferred, w.busy = w.deferred[1:], true
		barrier()

		w.streams[meta.FirstGroup] = stream.New(stream.Options{Name: "S", Config: w.streams[meta.FirstGroup].Config()})
		w.busy = false
		w.drain()
		if len(w.replies) != 1 || !strings.Contains(string(w.replies[0].header), "500") {
			t.Errorf("%s is answered with %q, want the status 500", body, w.replies)
		}
	}
}
