package api

import (
	"strings"
	"testing"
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
