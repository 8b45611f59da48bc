package mistakes

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// AckThenStore is wrong. If storing the result fails, the job is already acknowledged, and is never delivered again.
func AckThenStore(ctx context.Context, js jetstream.JetStream, job jetstream.Msg) error {
	if err := job.Ack(); err != nil {
		return err
	}
	return storeResult(ctx, js, job)
}

// StoreThenAck acknowledges a job only when its result is safe. After any failure the job is delivered again.
func StoreThenAck(ctx context.Context, js jetstream.JetStream, job jetstream.Msg) error {
	if err := storeResult(ctx, js, job); err != nil {
		return err
	}
	return job.Ack()
}

// storeResult derives the message ID from the job, so that a job that runs twice has one result.
func storeResult(ctx context.Context, js jetstream.JetStream, job jetstream.Msg) error {
	_, err := js.Publish(ctx, "RESULTS", job.Data(), jetstream.WithMsgID(string(job.Data())))
	return err
}
