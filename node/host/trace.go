package host

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"sync"

	"weir/node/auth"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// LevelTrace is the log level of protocol traces.
const LevelTrace = slog.LevelDebug - 4

// redacted replaces credentials in protocol traces.
const redacted = "[REDACTED]"

// anyJWT matches a JWT, whose first two parts are JSON objects in base64. The request of an authorization callout is a JWT with a client's
// password, and the response may contain a bearer token. Their subjects do not identify them, because a service may pass them on.
var anyJWT = regexp.MustCompile(`eyJ[\w-]+\.eyJ[\w-]+\.[\w-]*`)

// TraceOptions limits how much of a message the protocol trace logs.
type TraceOptions struct {
	// BytesMax truncates messages; 0 or less means no limit.
	BytesMax int
	// HeadersOnly omits payloads.
	HeadersOnly bool
}

// tracer logs connection events and protocol traffic. It is nil unless debug or trace logging is enabled.
type tracer struct {
	log     *slog.Logger
	traces  bool // log traffic as well as connection events
	options TraceOptions

	mu    sync.Mutex
	conns map[ident.Conn]*traced
}

// traced is the tracer's state for one connection. Host.mu guards its parser.
type traced struct {
	name   string
	parser *wire.Parser // parses outgoing bytes
	ops    []wire.Op
	// packets takes the place of parser from the first output to an MQTT client on.
	packets *mqttwire.Parser
}

// newTracer returns nil when the log shows neither debugging nor tracing.
func newTracer(log *slog.Logger, options TraceOptions) *tracer {
	t := &tracer{log: log, options: options, conns: map[ident.Conn]*traced{}}
	t.traces = log.Enabled(context.Background(), LevelTrace)
	if !t.traces && !log.Enabled(context.Background(), slog.LevelDebug) {
		return nil
	}
	return t
}

// renewTracer makes tracing follow the levels that the log shows now. mu is not held.
func (h *Host) renewTracer(options TraceOptions) {
	_ = h.logQueue.Call("set up tracing", func() error { // never fails
		t := newTracer(slog.New(h.logQueue.Target()), options)

		h.mu.Lock()
		defer h.mu.Unlock()
		if t != nil {
			t.log = h.options.Log
			for id, c := range h.conns {
				t.add(connName(c), id)
			}
		}
		h.tracer.Store(t)
		return nil
	})
}

func (t *tracer) opened(name string, id ident.Conn) {
	if t == nil {
		return
	}
	c := t.add(name, id)
	t.log.Debug(c.name + " - Client connection created")
}

// add starts tracing a connection, whose output must be at an operation boundary.
func (t *tracer) add(name string, id ident.Conn) *traced {
	c := &traced{name: name}
	c.parser = wire.NewClientParser(wire.Limits{ControlLineBytes: traceLineMax, PayloadBytes: tracePayloadMax})
	t.mu.Lock()
	t.conns[id] = c
	t.mu.Unlock()
	return c
}

// rename changes the name of a connection that has had no traffic.
func (t *tracer) rename(id ident.Conn, name string) {
	if t.find(id) != nil {
		t.add(name, id)
	}
}

// clientName returns the prefix of log lines about a connection.
func clientName(id ident.Conn, address string, way auth.ConnType) string {
	return fmt.Sprintf("%s - %s:%d", address, way.Short(), id)
}

// Parser limits for traced output.
const (
	traceLineMax    = 1 << 20
	tracePayloadMax = 128 << 20
)

func (t *tracer) closed(id ident.Conn, reason wire.Reason) {
	if c := t.find(id); c != nil {
		t.mu.Lock()
		delete(t.conns, id)
		t.mu.Unlock()
		t.log.Debug(fmt.Sprintf("%s - Client connection closed: %v", c.name, reason))
	}
}

// logsTraffic reports whether traffic is logged.
func (t *tracer) logsTraffic() bool { return t != nil && t.traces }

func (t *tracer) find(id ident.Conn) *traced {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.conns[id]
}

// received logs incoming operations.
func (t *tracer) received(id ident.Conn, ops []wire.Op) {
	c := t.find(id)
	if c == nil || !t.traces {
		return
	}
	for i := range ops {
		t.show(c, "<<-", &ops[i])
	}
}

// sent logs outgoing bytes.
func (t *tracer) sent(id ident.Conn, bytes []byte) {
	c := t.find(id)
	if c == nil || !t.traces {
		return
	}
	for len(bytes) > 0 {
		var n int
		var err error
		c.ops, n, err = c.parser.Feed(bytes, c.ops[:0])
		for i := range c.ops {
			t.show(c, "->>", &c.ops[i])
		}
		if err != nil || n == 0 {
			return
		}
		bytes = bytes[n:]
	}
}

func (t *tracer) show(c *traced, arrow string, op *wire.Op) {
	t.log.Log(context.Background(), LevelTrace, fmt.Sprintf("%s - %s [%s]", c.name, arrow, describe(op)))
	if op.Kind != wire.KindPub && op.Kind != wire.KindMsg {
		return
	}
	text := append(append([]byte(nil), op.Header...), op.Payload...)
	if t.options.HeadersOnly {
		text = op.Header
	}
	t.showPayload(c, arrow, text)
}

// showPayload logs the header and the payload of a message, without the JWTs in them.
func (t *tracer) showPayload(c *traced, arrow string, text []byte) {
	// This comes before the truncation, because the beginning of a JWT can be decoded but would not match.
	text = anyJWT.ReplaceAllLiteral(text, []byte(redacted))

	more := ""
	if t.options.BytesMax > 0 && len(text) > t.options.BytesMax {
		text, more = text[:t.options.BytesMax], "..."
	}
	t.log.Log(context.Background(), LevelTrace, fmt.Sprintf("%s - %s MSG_PAYLOAD: [%q%s]", c.name, arrow, text, more))
}

// describe formats the control line of an operation.
func describe(op *wire.Op) string {
	switch op.Kind {
	case wire.KindConnect:
		return "CONNECT " + withoutSecrets(op.Args)
	case wire.KindPub:
		return withSizes(op, op.Subject, op.Reply)
	case wire.KindMsg:
		return withSizes(op, op.Subject, op.Sid, op.Reply)
	case wire.KindSub:
		return controlLine("SUB", op.Subject, op.Queue, op.Sid)
	case wire.KindUnsub:
		if op.Max > 0 {
			return controlLine("UNSUB", op.Sid, strconv.AppendInt(nil, int64(op.Max), 10))
		}
		return controlLine("UNSUB", op.Sid)
	case wire.KindPing:
		return "PING"
	case wire.KindPong:
		return "PONG"
	case wire.KindInfo:
		return fmt.Sprintf("INFO %s", op.Args)
	case wire.KindOK:
		return "+OK"
	case wire.KindErr:
		return fmt.Sprintf("-ERR %s", op.Args)
	}
	return fmt.Sprintf("operation %d", op.Kind)
}

// withSizes formats the control line of a message. With a header it has a different verb and two sizes.
func withSizes(op *wire.Op, args ...[]byte) string {
	name := "PUB"
	if op.Kind == wire.KindMsg {
		name = "MSG"
	}
	if op.Header != nil {
		name = "H" + name
		args = append(args, strconv.AppendInt(nil, int64(len(op.Header)), 10))
	}
	return controlLine(name, append(args, strconv.AppendInt(nil, int64(len(op.Header)+len(op.Payload)), 10))...)
}

// controlLine joins a verb and its non-empty arguments.
func controlLine(name string, args ...[]byte) string {
	for _, arg := range args {
		if len(arg) > 0 {
			name += " " + string(arg)
		}
	}
	return name
}

// withoutSecrets formats the arguments of CONNECT with credentials redacted. Malformed arguments are omitted entirely.
func withoutSecrets(args []byte) string {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(args, &fields); err != nil {
		return redacted
	}
	for name := range fields {
		switch name {
		case "verbose", "pedantic", "tls_required", "name", "lang", "version", "protocol", "echo", "headers", "no_responders",
			"user", "nkey", "account", "new_account":
		default:
			fields[name] = json.RawMessage(`"` + redacted + `"`)
		}
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return redacted
	}
	return string(text)
}
