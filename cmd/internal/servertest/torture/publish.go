//go:build unix

package torture

import (
	"context"
	"fmt"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
)

// The stream that most of the load goes to.
const (
	mainStream = "T"
	mainPrefix = "t"
	mainKeys   = 40
)

// Bounds of publishing.
const (
	// triesMax bounds how often a message with an id is sent again after an unknown outcome.
	triesMax = 4
	// resendPer is the mean number of publishes until one is sent again that was sent before, sentMax how many of them a
	// client remembers.
	resendPer = 8
	sentMax   = 2000
	// burstMax is the largest number of messages in flight of one asynchronous client, stormSize that of one in a storm.
	burstMax  = 32
	stormSize = 300
	// paddingMax bounds the size of a message.
	paddingMax = 8 << 10
)

// target is a stream to work on.
type target struct {
	name, prefix string
	keys         int
}

func (t *target) subject(key int) string { return fmt.Sprintf("%s.k%d", t.prefix, key) }

// draw makes up a publish.
func (c *client) draw(t *target) record.Message {
	m := record.Message{Stream: t.name, Subject: t.subject(c.rng.IntN(t.keys)), Retry: true}
	if c.rng.IntN(4) != 0 {
		m.MsgID = fmt.Sprintf("%s-%s-%x", t.name, c.name, c.rng.Uint64())
	}
	delta := int64(0)
	if c.rng.IntN(4) == 0 {
		delta = c.rng.Int64N(5) - 2
	}
	switch c.rng.IntN(8) {
	case 0:
		m.ExpectLast = expected(c.run.tally.last(t.name, ""), delta)
	case 1, 2:
		m.ExpectSubject = expected(c.run.tally.last(t.name, m.Subject), delta)
	}
	if m.Padding = c.rng.IntN(200); c.rng.IntN(30) == 0 {
		m.Padding = c.rng.IntN(paddingMax)
	}
	return m
}

// expected is the expectation of a sequence delta away from the newest one seen.
func expected(newest uint64, delta int64) history.Expected {
	return history.Expected{Set: true, Seq: uint64(max(0, int64(newest)+delta))}
}

// resend repeats an earlier publish with an id, possibly an old one. Whatever its first outcome, the id must be stored only once.
func (c *client) resend(t *target) record.Message {
	if len(c.sent) == 0 || c.rng.IntN(resendPer) != 0 {
		return c.draw(t)
	}
	m := c.sent[c.rng.IntN(len(c.sent))]
	m.Padding = c.rng.IntN(200)
	m.ExpectLast, m.ExpectSubject = history.Expected{}, history.Expected{}
	return m
}

// remember keeps the id for a later resend, instead of another one when there are many.
func (c *client) remember(m record.Message) {
	switch {
	case m.MsgID == "":
	case len(c.sent) < sentMax:
		c.sent = append(c.sent, m)
	default:
		c.sent[c.rng.IntN(sentMax)] = m
	}
}

// publish publishes one message, again and again under the same id while the outcome is unknown. It reports whether it
// is known in the end.
func (c *client) publish(t *target) bool {
	m := c.resend(t)
	defer c.remember(m)
	for range triesMax {
		ctx, cancel := c.limit()
		_, err := c.Publish(ctx, m)
		cancel()
		if record.Known(err) {
			return true
		}
		if m.MsgID == "" {
			return false
		}
		if err := c.refresh(true); err != nil {
			return false
		}
	}
	return false
}

// burst publishes the given number of messages at once and waits for all responses.
func (c *client) burst(t *target, count int) bool {
	messages := make([]record.Message, count)
	for i := range messages {
		messages[i] = c.draw(t)
	}

	ctx, cancel := context.WithTimeout(context.Background(), testbed.AnswerMax)
	defer cancel()
	for _, err := range c.PublishAll(ctx, messages) {
		if !record.Known(err) {
			_ = c.connect() // a failure shows at the next use
			return false
		}
	}
	return true
}

// publisher publishes until the load ends.
func (c *client) publisher(ctx context.Context, t *target) {
	for ctx.Err() == nil {
		good := false
		if c.rng.IntN(12) == 0 {
			good = c.burst(t, 1+c.rng.IntN(burstMax))
		} else {
			good = c.publish(t)
		}
		if c.refresh(!good) != nil {
			return
		}
		c.think()
	}
}

// stormer publishes a large burst on request.
func (c *client) stormer(ctx context.Context, t *target) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.run.storm:
			if c.refresh(!c.burst(t, max(int(stormSize/c.run.options.slowdown()), 1))) != nil {
				return
			}
		}
	}
}
