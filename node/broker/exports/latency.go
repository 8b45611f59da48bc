package exports

import (
	"encoding/hex"
	"encoding/json"
	"net/textproto"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/ident"
)

// Latency configures latency tracking for a service.
type Latency struct {
	// Subject receives the measurements, in the exporting account.
	Subject string
	// Percent is the sampling rate. Requests with distributed tracing headers are always sampled.
	Percent int
}

// latencyType is the type of the events.
const latencyType = "io.nats.server.metric.v1.service_latency"

// measurement is a sampled request that awaits its first response.
type measurement struct {
	latency   *Latency
	start     event.Time
	requestor *advisory.ClientInfo
	header    map[string][]string
}

// latencyEvent reports the latency of one request in nanoseconds. Service excludes the responder's round trip; Total includes the round
// trips of both clients.
type latencyEvent struct {
	advisory.Event
	Status    int                  `json:"status"`
	Error     string               `json:"description,omitempty"`
	Requestor *advisory.ClientInfo `json:"requestor,omitempty"`
	Responder *advisory.ClientInfo `json:"responder,omitempty"`
	Header    map[string][]string  `json:"header,omitempty"`
	Start     jsapi.Time           `json:"start"`
	Service   int64                `json:"service"`
	System    int64                `json:"system"`
	Total     int64                `json:"total"`
}

// measure starts a measurement, or returns nil if the request is not sampled.
func (v *service) measure(m *subs.Message) *measurement {
	l := v.Export.Latency
	if l == nil || m.From == 0 {
		return nil
	}
	var traced map[string][]string
	if l.Percent < 100 && int(v.owner.random.Uint64()%100) >= l.Percent {
		if traced = traceHeaders(m.Header); traced == nil {
			return nil
		}
	}
	return &measurement{latency: l, start: v.owner.step.Now(), requestor: v.owner.client(m.From, v.share), header: traced}
}

// client describes a client, or returns nil if it is not connected to this server.
func (s *Services) client(id ident.Conn, share bool) *advisory.ClientInfo {
	var info advisory.ClientInfo
	if text := s.describe(id, share); text == nil || json.Unmarshal(text, &info) != nil {
		return nil
	}
	return &info
}

// reportFailure publishes the event for a request without a response. It does nothing if m is nil.
func (v *service) reportFailure(m *measurement, status int, why string) {
	if m != nil {
		v.report(m, &latencyEvent{Status: status, Error: why})
	}
}

// reportSuccess publishes the event for a response from the connection by, which is 0 for a client of another server. It does nothing if m
// is nil.
func (v *service) reportSuccess(m *measurement, by ident.Conn) {
	if m == nil {
		return
	}
	e := &latencyEvent{Status: 200}
	if by != 0 {
		e.Responder = v.owner.client(by, true)
	}
	took, way := v.owner.step.Mono-m.start.Mono, int64(0)
	if e.Responder != nil {
		way = e.Responder.RTT
	}
	e.Service = max(took-way, 0) // the round trip is an estimate, and may be longer than it all took
	e.Total = e.Service + way
	if m.requestor != nil {
		e.Total += m.requestor.RTT
	}
	v.report(m, e)
}

func (v *service) report(m *measurement, e *latencyEvent) {
	random, now := v.owner.random, v.owner.step.Now()
	e.Event = advisory.Event{Type: latencyType, ID: jsapi.EventID(random.Uint64(), random.Uint64()), Time: jsapi.Time(now.Wall)}
	e.Requestor, e.Header, e.Start = m.requestor, m.header, jsapi.Time(m.start.Wall)
	if m.requestor != nil {
		e.Start -= jsapi.Time(m.requestor.RTT)
	}
	to := []byte(m.latency.Subject)
	v.Routes.Send(to, &subs.Message{Subject: to, Payload: jsapi.AppendJSON(nil, e)})
}

// The distributed tracing headers, in canonical form.
const (
	uberTrace    = "Uber-Trace-Id"
	uberContext  = "Uberctx-"
	b3           = "B3"
	b3Trace      = "X-B3-Traceid"
	b3Sampled    = "X-B3-Sampled"
	b3Prefix     = "X-B3-"
	traceParent  = "Traceparent"
	traceState   = "Tracestate"
	sampledFlags = 1 // the sampled bit of trace flags
)

// tracedBytesMax bounds the tracing headers that are kept for one request, since ResponsesMax of them may wait. Each field counts
// tracedFieldBytes besides its text.
const (
	tracedBytesMax   = 4 << 10
	tracedFieldBytes = 64
)

// traceHeaders returns the distributed tracing headers of a request, or nil if they do not ask for sampling.
func traceHeaders(hdr []byte) map[string][]string {
	fields, budget := map[string][]string{}, tracedBytesMax
	for name, value := range header.Fields(hdr) {
		size := tracedFieldBytes + len(name) + len(value)
		if size > budget {
			continue
		}
		key := textproto.CanonicalMIMEHeaderKey(string(name))
		if key == uberTrace || key == b3 || key == traceParent || key == traceState || strings.HasPrefix(key, b3Prefix) || strings.HasPrefix(key, uberContext) {
			fields[key], budget = append(fields[key], string(value)), budget-size
		}
	}
	first := func(name string) string {
		if len(fields[name]) == 0 {
			return ""
		}
		return fields[name][0]
	}
	keep := func(sampled bool, kept func(name string) bool) map[string][]string {
		for name := range fields { // order-free: each by itself
			if !kept(name) {
				delete(fields, name)
			}
		}
		if !sampled {
			return nil
		}
		return fields
	}
	switch {
	case first(uberTrace) != "":
		parts := strings.Split(first(uberTrace), ":")
		return keep(len(parts) == 4 && sampled(parts[3]), func(name string) bool { return name == uberTrace || strings.HasPrefix(name, uberContext) })
	case first(b3Sampled) != "" || first(b3Trace) != "":
		return keep(first(b3Sampled) != "0", func(name string) bool { return strings.HasPrefix(name, b3Prefix) })
	case first(b3) != "":
		parts := strings.Split(first(b3), "-")
		denied := len(parts) == 1 && parts[0] == "0" || len(parts) > 2 && parts[2] == "0"
		return keep(!denied, func(name string) bool { return name == b3 })
	case first(traceParent) != "":
		parts := strings.Split(first(traceParent), "-")
		return keep(len(parts) == 4 && sampled(parts[3]), func(name string) bool { return name == traceParent || name == traceState })
	}
	return nil
}

// sampled reports whether flags of one or two hexadecimal digits have the sampled bit.
func sampled(flags string) bool {
	if len(flags) == 1 {
		flags = "0" + flags
	}
	bits, err := hex.DecodeString(flags)
	return err == nil && len(bits) == 1 && bits[0]&sampledFlags != 0
}
