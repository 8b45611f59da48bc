//go:build unix

package torture

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// watchLife is how long a watch lasts on average until the client begins another one.
const watchLife = 40 * time.Second

// watcher runs one watch of the bucket after another. The last one ends with the context until, after the load.
func (c *client) watcher(ctx, until context.Context) {
	for until.Err() == nil {
		if c.connect() != nil {
			return
		}
		limit, cancel := context.WithTimeout(until, testbed.AnswerMax)
		kv, err := c.JS.KeyValue(limit, bucketName)
		cancel()
		if err != nil {
			c.think()
			continue
		}
		watcher, err := kv.WatchAll(until)
		if err != nil {
			c.think()
			continue
		}
		w := c.Log.Watch(c.name, bucket.name, 0)
		c.look(ctx, until, w, watcher)
		w.Stopped.Store(true)
	}
}

// look records a watch's updates until its lifetime or the run ends.
func (c *client) look(ctx, until context.Context, w *record.Watch, from jetstream.KeyWatcher) {
	// Its connection may be gone, and then there is nothing to stop.
	defer func() { _ = from.Stop() }()
	life := time.NewTimer(watchLife/2 + time.Duration(c.rng.Int64N(int64(watchLife))))
	defer life.Stop()
	for {
		select {
		case <-until.Done():
			return
		case <-life.C:
			if ctx.Err() == nil {
				return
			}
		case e, open := <-from.Updates():
			if !open {
				return
			}
			if e == nil {
				continue // end of the initial values
			}
			w.Saw(e.Revision(), bucket.prefix+"."+e.Key(), e.Value())
		}
	}
}

// follower reads the main stream with successive ordered consumers, each resuming the previous one or starting over. The last one ends with
// the context until.
func (c *client) follower(ctx, until context.Context, t *target) {
	next := uint64(1)
	for until.Err() == nil {
		if c.connect() != nil {
			return
		}
		if c.rng.IntN(4) == 0 {
			next = 1
		}
		limit, cancel := context.WithTimeout(until, testbed.AnswerMax)
		from, err := c.JS.OrderedConsumer(limit, t.name, jetstream.OrderedConsumerConfig{
			DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: next,
		})
		cancel()
		if err != nil {
			c.think()
			continue
		}
		messages, err := from.Messages()
		if err != nil {
			c.think()
			continue
		}
		w := c.Log.Watch(c.name, t.name, next)
		c.follow(ctx, until, w, messages)
		w.Stopped.Store(true)
		next = max(next, w.Newest()+1)
	}
}

// follow records an ordered consumer's messages until its lifetime or the run ends.
func (c *client) follow(ctx, until context.Context, w *record.Watch, messages jetstream.MessagesContext) {
	over := make(chan struct{})
	defer close(over)
	life := watchLife/2 + time.Duration(c.rng.Int64N(int64(watchLife)))
	go func() {
		defer messages.Stop()
		select {
		case <-over:
			return
		case <-until.Done():
			return
		case <-time.After(life):
		}
		select {
		case <-ctx.Done(): // the last consumer stays until the end
			select {
			case <-over:
			case <-until.Done():
			}
		default:
		}
	}()
	for {
		m, err := messages.Next()
		if err != nil {
			return // stopped or no longer available
		}
		meta, err := m.Metadata()
		if err != nil {
			c.run.wrong("%s: a delivery has the reply subject %q", c.name, m.Reply())
			return
		}
		w.Saw(meta.Sequence.Stream, m.Subject(), m.Data())
	}
}
