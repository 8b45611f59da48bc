package mistakes

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// SendWithoutID is wrong. If the message was stored and only its acknowledgement was lost, the next attempt stores it again.
func SendWithoutID(ctx context.Context, js jetstream.JetStream, subject, text string) error {
	return retry(ctx, func() error {
		_, err := js.Publish(ctx, subject, []byte(text))
		return err
	})
}

// Send gives all attempts the same message ID, so the stream drops the repetitions that arrive within its duplicate window. Here the text
// serves as the ID, so each text must be unique.
func Send(ctx context.Context, js jetstream.JetStream, subject, text string) error {
	return retry(ctx, func() error {
		_, err := js.Publish(ctx, subject, []byte(text), jetstream.WithMsgID(text))
		return err
	})
}

// retry calls attempt until it succeeds or the context ends.
func retry(ctx context.Context, attempt func() error) error {
	for {
		if err := attempt(); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Second)
	}
}
