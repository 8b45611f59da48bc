package record

import (
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
)

func TestOnlyWeirPromisesThatAFailedStoreHadNoEffect(t *testing.T) {
	for anyServer, want := range map[bool]history.Outcome{false: history.Rejected, true: history.Unknown} {
		c := Client{Log: NewLog(), AnyServer: anyServer}
		op := c.Begin(history.Record{Kind: history.Publish})

		_ = c.End(op, &jetstream.APIError{Code: 503, ErrorCode: 10077})
		if op.Outcome != want {
			t.Errorf("with AnyServer %v the outcome is %v, want %v", anyServer, op.Outcome, want)
		}
	}
}

func TestARefusalCoversOneAttempt(t *testing.T) {
	c := Client{Log: NewLog(), JS: connection{nc: &nats.Conn{}}}
	for _, test := range []struct {
		name      string
		meanwhile func(*Op)
		want      history.Outcome
	}{
		{name: "a reconnect", meanwhile: func(*Op) { c.JS.Conn().Reconnects++ }, want: history.Unknown},
		{name: "the creation of a key", meanwhile: func(op *Op) { op.CreatesKey = true }, want: history.Unknown},
		{name: "one attempt", meanwhile: func(*Op) {}, want: history.Rejected},
	} {
		op := c.Begin(history.Record{Kind: history.Publish})
		test.meanwhile(op)

		_ = c.End(op, jetstream.ErrNoStreamResponse)
		if op.Outcome != test.want {
			t.Errorf("after %s the outcome is %v, want %v", test.name, op.Outcome, test.want)
		}
	}
}

// connection is a JetStream that can make no requests.
type connection struct {
	jetstream.JetStream
	nc *nats.Conn
}

func (c connection) Conn() *nats.Conn { return c.nc }
