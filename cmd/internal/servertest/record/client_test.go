package record

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
)

func TestOnlyWeirPromisesThatAFailedStoreHadNoEffect(t *testing.T) {
	for anyServer, want := range map[bool]history.Outcome{false: history.Rejected, true: history.Unknown} {
		c := Client{Log: NewLog(), AnyServer: anyServer}
		op := c.Begin(history.Record{Kind: history.Publish})

		_ = c.End(op, &jetstream.APIError{Code: 503, ErrorCode: storeFailed})
		if op.Outcome != want {
			t.Errorf("with AnyServer %v the outcome is %v, want %v", anyServer, op.Outcome, want)
		}
	}
}
