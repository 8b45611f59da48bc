package exports

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"weir/node/broker/subs"
	"weir/spec/ident"
)

// TestLatenciesAreReported asks a service that is slow, then one that does not answer, one that is not there, and one that can not answer.
func TestLatenciesAreReported(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*", ThresholdNanos: 100, Latency: &Latency{Subject: "lat", Percent: 100}})
	var told []latencyEvent
	s.listen(s.serves, "lat", func(m *subs.Message) {
		var e latencyEvent
		if err := json.Unmarshal(m.Payload, &e); err != nil {
			t.Fatal(err)
		}
		told = append(told, e)
	})
	s.listen(s.asks, "inbox.*", nil)
	publish(s.asks, "ask.me", "inbox.1", "")
	answers := true
	service := &taker{then: func(m *subs.Message) {
		if s.step.Mono += 7; answers {
			publish(s.serves, string(m.Reply), "", "1")
			publish(s.serves, string(m.Reply), "", "2")
		}
	}}
	sub := &subs.Sub{Conn: 7, Receiver: service, Pattern: "help.>"}
	s.serves.Subscribe(sub)
	publish(s.asks, "ask.me", "inbox.1", "")
	publish(s.asks, "ask.me", "", "")
	publish(s.asks, "ask.me", "nobody", "")
	answers = false
	publish(s.asks, "ask.me", "inbox.1", "")
	s.step.Mono += 100
	publish(s.asks, "ask.me", "inbox.1", "")
	var got []string
	for _, e := range told {
		if e.Type != latencyType || e.ID == "" || e.Requestor == nil || e.Requestor.ID != 3 {
			t.Errorf("event %+v", e)
		}
		got = append(got, fmt.Sprintf("%d %s %d", e.Status, e.Error, e.Service))
	}
	if want := "503 Service Unavailable 0, 200  7, 400 Bad Request 0, 408 Request Timeout 0, 504 Service Timeout 0"; strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
}

// TestPartsOfALatencyAddUp has a responder whose last round trip took longer than this whole request.
func TestPartsOfALatencyAddUp(t *testing.T) {
	s := newStage(t, Export{Kind: Service, Subject: "help.*", Latency: &Latency{Subject: "lat", Percent: 100}})
	s.services.describe = func(ident.Conn, bool) []byte { return []byte(`{"rtt":10}`) }
	var e latencyEvent
	s.listen(s.serves, "lat", func(m *subs.Message) {
		if err := json.Unmarshal(m.Payload, &e); err != nil {
			t.Fatal(err)
		}
	})
	s.listen(s.asks, "inbox.*", nil)
	s.listen(s.serves, "help.>", func(m *subs.Message) {
		s.step.Mono += 7
		publish(s.serves, string(m.Reply), "", "1")
	})

	publish(s.asks, "ask.me", "inbox.1", "")
	if e.Status != 200 || e.Service != 0 || e.Total != 20 {
		t.Errorf("two round trips of 10 give %+v", e)
	}
}

func TestTracedRequestsAreMeasured(t *testing.T) {
	for fields, want := range map[string]string{
		"":                                   "",
		"uber-trace-id: a:b:c:1":             "Uber-Trace-Id",
		"Uber-Trace-Id: a:b:c:2":             "",
		"X-B3-Sampled: 0":                    "",
		"X-B3-TraceId: 80f":                  "X-B3-Traceid",
		"b3: 0":                              "",
		"b3: 80f-e45-1-05e":                  "B3",
		"traceparent: 00-4bf-00f-01\r\nx: y": "Traceparent",
		"traceparent: 00-4bf-00f-00":         "",
	} {
		got := traceHeaders([]byte("NATS/1.0\r\n" + fields + "\r\n\r\n"))
		if len(got) > 1 || (got[want] == nil) != (want == "") {
			t.Errorf("%q: %v, want %q", fields, got, want)
		}
	}
}

func TestKeptTraceHeadersAreBounded(t *testing.T) {
	for _, baggage := range []string{"Uberctx-a: " + strings.Repeat("x", 1<<16) + "\r\n", strings.Repeat("Uberctx-a: x\r\n", 1<<12)} {
		got, size := traceHeaders([]byte("NATS/1.0\r\n"+baggage+"Uber-Trace-Id: a:b:c:1\r\n\r\n")), 0
		for _, value := range got["Uberctx-A"] {
			size += tracedFieldBytes + len(value)
		}
		if size > tracedBytesMax {
			t.Errorf("%.20q: %d bytes are kept", baggage, size)
		}
	}
}
