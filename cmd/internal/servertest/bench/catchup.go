//go:build unix

package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

// messageBytes is the accounted size of a benchmark message: payload plus subject.
const messageBytes = payloadSize + len(subject)

// driveCatchUp kills a follower, publishes many messages, restarts the follower while publishing continues, and waits until it has
// everything that was acknowledged before its restart.
func driveCatchUp(t *trial) (sample, error) {
	if err := t.stream(); err != nil {
		return nil, err
	}
	leader := t.first - t.round
	follower := t.nodes[(leader+1)%len(t.nodes)]
	t.first = leader
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	follower.Kill()
	begin := time.Now()
	if err := publishMany(js, t.Missed); err != nil {
		return nil, err
	}
	before := float64(t.Missed) / time.Since(begin).Seconds()
	var stop atomic.Bool
	published, ended := 0, make(chan error, 1)
	begin = time.Now()
	go func() {
		w := &window{js: js}
		err := error(nil)
		for !stop.Load() && err == nil {
			err = w.publish(subject)
		}
		published = w.waited
		ended <- err
	}()
	caught, err := t.catchUp(follower)
	took := time.Since(begin)
	stop.Store(true)
	if failed := <-ended; failed != nil {
		return nil, fmt.Errorf("publish during the catch-up: %w", failed)
	}
	if err != nil {
		return nil, err
	}
	return sample{
		{work: catchUp, unit: "MB/s", value: float64(t.Missed*messageBytes) / 1e6 / caught.Seconds()},
		{work: catchUpBefore, unit: "op/s", value: before},
		{work: catchUpDuring, unit: "op/s", value: float64(published) / took.Seconds()},
	}, nil
}

// catchUp starts a server and returns how long it takes until its replica has the messages that were missed.
func (t *trial) catchUp(n *testbed.Server) (time.Duration, error) {
	begin := time.Now()
	if err := n.Start(); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(t.ctx, currentMax)
	defer cancel()
	err := n.Await(ctx, 10*pollEach, func(ctx context.Context) error {
		has, err := stored(ctx, n)
		if err == nil && has < uint64(t.Missed) {
			return fmt.Errorf("it has caught up with %d of %d messages", has, t.Missed)
		}
		return err
	})
	return time.Since(begin), err
}

// stored is how many messages the server's own replica of the stream has.
func stored(ctx context.Context, n *testbed.Server) (uint64, error) {
	var doc struct {
		Accounts []struct {
			Streams []struct {
				State struct {
					Messages uint64 `json:"messages"`
				} `json:"state"`
			} `json:"stream_detail"`
		} `json:"account_details"`
	}
	if err := n.Get(ctx, "/jsz?streams=true", &doc); err != nil {
		return 0, err
	}
	if len(doc.Accounts) == 0 || len(doc.Accounts[0].Streams) == 0 {
		return 0, nil
	}
	return doc.Accounts[0].Streams[0].State.Messages, nil
}
