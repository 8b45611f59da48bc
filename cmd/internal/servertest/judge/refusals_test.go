package judge_test

import (
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
)

func TestOnlyWeirIsHeldToItsRefusals(t *testing.T) {
	for answer, binds := range map[error]bool{
		&jetstream.APIError{Code: 503, ErrorCode: 10008, Description: "unavailable: the message was not stored"}: true,
		&jetstream.APIError{Code: 503, ErrorCode: 10008, Description: "unavailable"}:                             false,

		jetstream.ErrNoStreamResponse: true,
		nats.ErrNoResponders:          true,
		nats.ErrTimeout:               false,
	} {
		for _, anyServer := range []bool{false, true} {
			c := record.Client{Log: record.NewLog(), AnyServer: anyServer}
			c.Log.Configure(&jetstream.StreamConfig{Name: "S"})
			op := c.Begin(history.Record{Kind: history.Publish, Stream: "S", Subject: "a"})
			_ = c.End(op, answer)

			final := &record.Final{First: 1, Count: 1}
			final.Last, final.Messages = 1, []history.Message{{Seq: 1, Subject: "a", Value: op.ID}}
			wrong := judge.Decide(judge.Evidence{Log: c.Log, Finals: map[string]*record.Final{"S": final}}).Paragraphs()
			if want := binds && !anyServer; (len(wrong) > 0) != want {
				t.Errorf("a message is stored after %q, with AnyServer %v: the violations are %q", answer, anyServer, wrong)
			}
		}
	}
}
