package msgtrace

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"strconv"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Bounds of a report. Further events and header fields are omitted.
const (
	EventsMax       = 1024
	headerFieldsMax = 256
	hopBytesMax     = 256
	// textBytesMax bounds the names and subjects in the events. Subscribers choose them, and each may be repeated in every event.
	textBytesMax = 128 << 10
)

// Kind is the type of a connection. The values are part of the report format.
type Kind int

// The kinds of connections.
const (
	Client Kind = 0
	Route  Kind = 1
	Leaf   Kind = 4
)

// String implements fmt.Stringer.
func (k Kind) String() string {
	switch k {
	case Client:
		return "client"
	case Route:
		return "route"
	case Leaf:
		return "leaf"
	}
	return "kind " + strconv.Itoa(int(k))
}

// The errors of egress events, as tools know them.
const (
	NoEcho          = "Not delivered because of no echo"
	SubscribeDenied = "Not delivered because subscription denies this subject"
	PublishDenied   = "Not delivered because publish denied for this subject"
	ClientClosed    = "Not delivered because client is closed"
	OnlyUnsupported = "Not delivered because remote does not support message tracing"
	Unsupported     = "Message delivered but remote does not support message tracing so no trace event generated from there"
	RouteCongested  = "Not delivered because the route is congested"
)

// Conn identifies the connection on which a message arrives or leaves.
type Conn struct {
	Kind Kind       `json:"kind"`
	ID   ident.Conn `json:"cid"`
	Name string     `json:"name,omitempty"`
}

// Egress describes a delivery to a client or to another server.
type Egress struct {
	Conn
	// Account is the receiver's account.
	Account string
	// Pattern and Queue describe a client's subscription.
	Pattern, Queue string
	// Hop is the id from NextHop, for another server.
	Hop string
	// Error is the reason why the message was not delivered.
	Error string
}

// event has the members of all event types of a report.
type event struct {
	Type string     `json:"type"`
	Time jsapi.Time `json:"ts"`
	*Conn
	Hop        string `json:"hop,omitempty"`
	Account    string `json:"acc,omitempty"`
	Published  string `json:"subj,omitempty"`
	From       string `json:"from,omitempty"`
	To         string `json:"to,omitempty"`
	Pattern    string `json:"sub,omitempty"`
	Queue      string `json:"queue,omitempty"`
	Stream     string `json:"stream,omitempty"`
	Stored     string `json:"subject,omitempty"`
	NoInterest bool   `json:"nointerest,omitempty"`
	Error      string `json:"error,omitempty"`
}

// report is the document that a server publishes.
type report struct {
	Server  json.RawMessage `json:"server"`
	Request struct {
		Header map[string][]string `json:"header,omitempty"`
		Size   int                 `json:"msgsize,omitempty"`
	} `json:"request"`
	Hops   int     `json:"hops,omitempty"`
	Events []event `json:"events"` // the first one is the ingress
}

// Trace collects the events of one message at one server. It copies what it is given.
type Trace struct {
	// Incomplete is set once an event has been left out for its size or number.
	Incomplete bool
	Request
	// Pattern, if set, replaces the pattern of egress events. An importer's subscription is shown in the exporter's subjects.
	Pattern string

	report report
	// hopPrefix is the hop id of this server and a dot; empty at the publisher's server.
	hopPrefix string
	// textBytes counts towards textBytesMax.
	textBytes int
	// encoding is that of the report; see encodingFor.
	encoding string
}

// Ingress describes the arrival of a message.
type Ingress struct {
	Conn
	Account         string
	Subject, Header []byte
	PayloadBytes    int
	// Wall is the time in unix nanoseconds. All events have it, because a message is routed in one step.
	Wall int64
}

// Start begins the trace of a message.
func Start(r Request, in Ingress) *Trace {
	t := &Trace{Request: r, encoding: encodingFor(in.Header)}
	fields, count := map[string][]string{}, 0
	for name, value := range header.Fields(in.Header) {
		if value = bytes.Trim(value, " \t"); len(name) > 0 && len(value) > 0 && count < headerFieldsMax {
			fields[string(name)] = append(fields[string(name)], string(value))
			count++
		}
	}
	if hop := first(in.Header, header.TraceHop); in.Kind != Client && hop != nil && len(hop) <= hopBytesMax {
		t.hopPrefix, fields[header.TraceHop] = string(hop)+".", []string{string(hop)}
	}
	t.report.Request.Header, t.report.Request.Size = fields, len(in.Header)+in.PayloadBytes
	t.report.Events = []event{{Type: "in", Time: jsapi.Time(in.Wall), Conn: &in.Conn, Account: in.Account, Published: string(in.Subject)}}
	return t
}

func (t *Trace) add(e event) {
	t.textBytes += len(e.Hop) + len(e.Account) + len(e.From) + len(e.To) + len(e.Pattern) + len(e.Queue) + len(e.Stored)
	if e.Conn != nil {
		t.textBytes += len(e.Name)
	}
	if len(t.report.Events) >= EventsMax || t.textBytes > textBytesMax {
		t.Incomplete = true
		return
	}
	e.Time = t.report.Events[0].Time
	t.report.Events = append(t.report.Events, e)
}

// Reject records why the server did not accept the message.
func (t *Trace) Reject(reason string) { t.report.Events[0].Error = reason }

// Mapping records that a subject mapping renamed the message.
func (t *Trace) Mapping(to []byte) { t.add(event{Type: "sm", To: string(to)}) }

// StreamExport records that the message reached an importing account, and its subject there.
func (t *Trace) StreamExport(account string, to []byte) {
	t.add(event{Type: "se", Account: account, To: string(to)})
}

// ServiceImport records that the message reached an exporting account, and its subjects before and after.
func (t *Trace) ServiceImport(account string, from, to []byte) {
	t.add(event{Type: "si", Account: account, From: string(from), To: string(to)})
}

// Egress records a delivery. The account is reported only if it is not the publisher's.
func (t *Trace) Egress(e Egress) {
	if e.Account == t.report.Events[0].Account {
		e.Account = ""
	}
	t.add(event{Type: "eg", Conn: &e.Conn, Hop: e.Hop, Account: e.Account, Pattern: cmp.Or(t.Pattern, e.Pattern), Queue: e.Queue, Error: e.Error})
}

// NextHop numbers another server that gets the message. It returns the hop id and a copy of the header block that carries it.
func (t *Trace) NextHop(hdr []byte) (hop string, forwarded []byte) {
	t.report.Hops++
	hop = t.hopPrefix + strconv.Itoa(t.report.Hops)
	return hop, header.Set(hdr, header.TraceHop, hop)
}

// Hops returns the number of calls to NextHop.
func (t *Trace) Hops() int { return t.report.Hops }

// Report encodes the trace; server is the JSON description of this server. To stay within limit bytes it omits the application's
// headers first and the last events next. It returns nil if that is not enough.
func (t *Trace) Report(server []byte, limit int) []byte {
	r := t.report
	r.Server = server
	for trimmed := false; len(r.Events) > 0; trimmed = true {
		body, err := json.Marshal(&r)
		assert.True(err == nil, "a trace report encodes")
		switch {
		case len(body) <= limit:
			return body
		case trimmed:
			t.Incomplete = true
			r.Events = r.Events[:len(r.Events)/2]
		default:
			maps.DeleteFunc(r.Request.Header, func(name string, _ []string) bool { return !strings.HasPrefix(name, "Nats-Trace-") })
		}
	}
	return nil
}
