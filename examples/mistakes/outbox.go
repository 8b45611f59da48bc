package mistakes

import (
	"context"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// MarkThenPublish is wrong, although it retries. If the process crashes between the two steps, the event is never published.
func MarkThenPublish(ctx context.Context, js jetstream.JetStream, outbox *Outbox, event string) error {
	if err := outbox.MarkSent(ctx); err != nil {
		return err
	}
	return Send(ctx, js, "EVENTS", event)
}

// PublishThenMark publishes the event again after a crash. The message ID comes from the outbox, so the stream recognizes the repetition.
func PublishThenMark(ctx context.Context, js jetstream.JetStream, outbox *Outbox, event string) error {
	if err := Send(ctx, js, "EVENTS", event); err != nil {
		return err
	}
	return outbox.MarkSent(ctx)
}

// Outbox stands for a table of events in a database, which survives a crash of the process that publishes them.
type Outbox struct {
	mu     sync.Mutex
	unsent []string
}

// Add appends an event, which must be unique.
func (o *Outbox) Add(event string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unsent = append(o.unsent, event)
}

// Next returns the oldest event that is not marked as sent, if there is one.
func (o *Outbox) Next() (event string, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.unsent) == 0 {
		return "", false
	}
	return o.unsent[0], true
}

// MarkSent marks the event that Next has returned. It fails if ctx has ended, because a process that has crashed writes nothing.
func (o *Outbox) MarkSent(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unsent = o.unsent[1:]
	return nil
}
