package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/wire"
)

// TestOversizedRequestsAreRefused sends requests that max_payload allows and that are too large for a configuration, or for the log
// of a stream or of the catalog. Each gets an error of its own, and nothing is changed.
func TestOversizedRequestsAreRefused(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.Limits.PayloadBytes = 2 * multiraft.ProposalBytesMax })
	r.open(1, `"headers":true`)
	r.parsers[1] = wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 2 * multiraft.ProposalBytesMax})
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s.>"]}`)
	r.pub(1, "$JS.API.CONSUMER.CREATE.S.C", "in.x", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`)
	r.read(1)
	long, huge := strings.Repeat("x", jsapi.RequestBytesMax-100), strings.Repeat("x", multiraft.ProposalBytesMax)
	for _, c := range []struct{ what, to, body, code string }{
		{"a new stream", "STREAM.CREATE.T", `{"name":"T","subjects":["t.` + long + `"]}`, `"err_code":10052`},
		{"a changed stream", "STREAM.UPDATE.S", `{"name":"S","subjects":["s.>","t.` + long + `"]}`, `"err_code":10052`},
		{"a new consumer", "CONSUMER.CREATE.S.D", `{"stream_name":"S","config":{"name":"D","filter_subjects":["s.a","s.` + long + `"]}}`, `"err_code":10012`},
		{"a huge stream", "STREAM.CREATE.T", `{"name":"T","subjects":["t.` + huge + `"]}`, `"err_code":10025`},
		{"a huge change", "STREAM.UPDATE.S", `{"name":"S","subjects":["s.>","t.` + huge + `"]}`, `"err_code":10025`},
		{"a huge consumer", "CONSUMER.CREATE.S.D", `{"stream_name":"S","config":{"filter_subjects":["s.` + huge + `"]}}`, `"err_code":10025`},
		{"a purge", "STREAM.PURGE.S", `{"filter":"s.` + huge + `"}`, `"err_code":10025`},
	} {
		r.now.Mono += 60e9 // the account has paid for the request before: requests this large take turns
		r.pub(1, "$JS.API."+c.to, "in.x", c.body)
		r.now.Mono += 60e9
		r.node.Step(event.Input{Kind: event.Woke}) // what is left for a later step
		r.settle()
		if got := r.read(1); !strings.Contains(got, c.code) {
			t.Errorf("%s: want %s, got %.300s", c.what, c.code, got)
		}
	}
	r.now.Mono += 60e9
	r.pub(1, "$JS.API.STREAM.INFO.S", "in.x", "")
	if got := r.read(1); !strings.Contains(got, `"subjects":["s.\u003e"]`) || !strings.Contains(got, `"consumer_count":1`) {
		t.Errorf("afterwards the stream is %.500s", got)
	}
}

// TestPublishLargerThanAFrameIsRefused publishes a message that max_payload allows but that fits no frame between servers.
func TestPublishLargerThanAFrameIsRefused(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Limits.PayloadBytes = 2 * peerwire.FrameBytesMax })
	c.create("S", 3)
	leader := int(c.leaderOf("S")[1] - '1')
	got := c.exchange(leader, func(r *rig, id ident.Conn) {
		// Bypass the parser, which would copy the payload.
		op := wire.Op{Kind: wire.KindPub, Subject: []byte("S"), Reply: []byte("_INBOX.q.1"), Payload: make([]byte, peerwire.FrameBytesMax+1)}
		r.node.Step(event.Input{Kind: event.Ops, Conn: id, Ops: []wire.Op{op}})
	})
	if !strings.Contains(got, `"err_code":10054`) {
		t.Errorf("want error 10054, got %q", got)
	}
	if got := c.request(leader, "S", "x"); !strings.Contains(got, `"seq":1}`) {
		t.Errorf("the next publish got %q", got)
	}
}
