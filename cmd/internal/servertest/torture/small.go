//go:build unix

package torture

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// smallStream is a stream of a few hundred operations, few enough to search all their orders.
type smallStream struct {
	target
	replicas int
}

// Bounds of small streams.
const (
	// smallMax bounds their number, smallEvery is the time between two of them.
	smallMax   = 100
	smallEvery = 12 * time.Second
	// smallClients work on each, with smallOps operations each.
	smallClients = 3
	smallOps     = 45
	smallKeys    = 3
)

// smallStreams makes one small stream after the other, and lets some clients work on each.
func (c *client) smallStreams(l *load) {
	tick := time.NewTicker(smallEvery)
	defer tick.Stop()
	for n := 0; n < smallMax && l.work.Err() == nil; n++ {
		s := smallStream{target: target{name: fmt.Sprintf("S%d", n), prefix: fmt.Sprintf("s%d", n), keys: smallKeys}}
		var maxMsgs, maxMsgsPerSubject int64
		switch c.rng.IntN(3) {
		case 0:
			maxMsgs = 20
		case 1:
			maxMsgsPerSubject = 3
		}
		replicas := c.run.options.usual()
		if c.rng.IntN(5) == 0 && !c.run.options.Nemesis.Wants("wipe") && !c.run.options.Nemesis.Wants("rot") {
			replicas = 1 // nothing destroys the only one
		}
		s.replicas = replicas
		err := testbed.Retry(l.work, func(ctx context.Context) error {
			_, err := c.CreateStream(ctx, jetstream.StreamConfig{
				Name: s.name, Subjects: []string{s.prefix + ".>"}, Replicas: replicas, Duplicates: duplicateWindow, AllowDirect: true,
				MaxMsgs: maxMsgs, MaxMsgsPerSubject: maxMsgsPerSubject, AllowRollup: true,
			})
			return err
		})
		if err != nil {
			return
		}
		l.mu.Lock()
		l.small = append(l.small, s)
		l.mu.Unlock()
		var group sync.WaitGroup
		for i := range smallClients {
			worker := c.run.newClient(fmt.Sprintf("%s-%d", s.name, i), i)
			group.Go(func() { worker.small(l.work, &s.target) })
		}
		group.Wait()
		select {
		case <-tick.C:
		case <-l.work.Done():
		}
	}
}

// small carries out some operations on a small stream.
func (c *client) small(ctx context.Context, t *target) {
	defer c.Close()
	if c.connect() != nil {
		return
	}
	for i := 0; i < smallOps && ctx.Err() == nil; i++ {
		good := false
		switch c.rng.IntN(20) {
		case 0:
			good = c.purge(t)
		case 1:
			good = c.deleteMsg(t)
		case 2, 3, 4, 5, 6, 7:
			good = c.read(t) == nil
		default:
			good = c.publish(t)
		}
		if c.refresh(!good) != nil {
			return
		}
		c.think()
	}
}

// purge removes messages.
func (c *client) purge(t *target) bool {
	filter, keep := "", uint64(0)
	if c.rng.IntN(2) == 0 {
		filter = t.subject(c.rng.IntN(t.keys))
	}
	if c.rng.IntN(3) == 0 {
		keep = 1 + c.rng.Uint64N(2)
	}

	ctx, cancel := c.limit()
	defer cancel()
	return record.Known(c.Purge(ctx, t.name, filter, keep))
}

// deleteMsg removes one message near the end.
func (c *client) deleteMsg(t *target) bool {
	newest := c.run.tally.last(t.name, "")
	seq := max(1, newest+1-min(newest, uint64(c.rng.IntN(4))))

	ctx, cancel := c.limit()
	defer cancel()
	return record.Known(c.DeleteMsg(ctx, t.name, seq))
}
