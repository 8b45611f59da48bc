//go:build unix

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

func driveCore0(t *trial) (sample, error) {
	nc, err := t.connect()
	if err != nil {
		return nil, err
	}
	return t.timed(core0, func(until time.Time) (int, error) {
		n, err := publishCore(nc, subject, until, func(int) bool { return false })
		return n, errors.Join(err, nc.FlushTimeout(ackMax))
	})
}

func driveCore1(t *trial) (sample, error)  { return t.flows(core1, 1, 1) }
func driveCore8(t *trial) (sample, error)  { return t.flows(core8, 1, 8) }
func driveCore44(t *trial) (sample, error) { return t.flows(core44, 4, 1) }

// flow is one publisher and the subscribers to its subject, each on a connection of its own.
type flow struct {
	subject     string
	publisher   *nats.Conn
	subscribers int
	got         atomic.Int64 // by all subscribers together
}

// flows measures core NATS throughput with the given number of publishers, each with its own subject and subscribers. A message counts once
// all of its subscribers have it.
func (t *trial) flows(name string, publishers, subscribers int) (sample, error) {
	all := make([]*flow, publishers)
	for i := range all {
		f, err := t.newFlow(subject+"."+strconv.Itoa(i), subscribers)
		if err != nil {
			return nil, err
		}
		all[i] = f
	}
	return t.timed(name, func(until time.Time) (int, error) {
		var total atomic.Int64
		errs := make([]error, len(all))
		var wait sync.WaitGroup
		for i, f := range all {
			wait.Go(func() {
				n, err := f.run(until)
				total.Add(int64(n))
				errs[i] = err
			})
		}
		wait.Wait()
		return int(total.Load()), errors.Join(errs...)
	})
}

func (t *trial) newFlow(to string, subscribers int) (*flow, error) {
	f := &flow{subject: to, subscribers: subscribers}
	for range subscribers {
		nc, err := t.connect()
		if err != nil {
			return nil, err
		}
		sub, err := nc.Subscribe(to, func(*nats.Msg) { f.got.Add(1) })
		if err != nil {
			return nil, err
		}
		if err := errors.Join(sub.SetPendingLimits(-1, -1), nc.Flush()); err != nil {
			return nil, err
		}
	}
	nc, err := t.connect()
	f.publisher = nc
	return f, err
}

// run publishes until the time is over, waits until everything has arrived, and returns how many messages that are.
func (f *flow) run(until time.Time) (int, error) {
	f.got.Store(0)
	missing := func(n int) int64 { return int64(n*f.subscribers) - f.got.Load() }
	n, err := publishCore(f.publisher, f.subject, until, func(n int) bool { return missing(n) > lagMax })
	if err != nil {
		return 0, err
	}
	if err := f.publisher.FlushTimeout(ackMax); err != nil {
		return 0, err
	}
	for limit := time.Now().Add(ackMax); missing(n) > 0; time.Sleep(pollEach) {
		if time.Now().After(limit) {
			return 0, fmt.Errorf("%d of %d messages did not arrive", missing(n), n*f.subscribers)
		}
	}
	return n, nil
}

// publishCore publishes until the time is over. It pauses while ahead reports that its n messages are too far ahead of the subscribers.
func publishCore(nc *nats.Conn, to string, until time.Time, ahead func(n int) bool) (int, error) {
	n := 0
	for ; n%lagCheckEach != 0 || time.Now().Before(until); n++ {
		if n%lagCheckEach == 0 {
			for ahead(n) && time.Now().Before(until) {
				time.Sleep(pollEach / 10)
			}
		}
		if err := nc.Publish(to, payload); err != nil {
			return n, err
		}
	}
	return n, nil
}

// requests lets clients ask the responders of one queue group, each client waiting for its answer.
type requests struct{ clients, responders int }

func (r requests) drive(t *trial) (sample, error) {
	for range r.responders {
		nc, err := t.connect()
		if err != nil {
			return nil, err
		}
		if _, err := nc.QueueSubscribe(subject, "services", func(m *nats.Msg) { _ = m.Respond(payload) }); err != nil {
			return nil, err
		}
		if err := nc.Flush(); err != nil {
			return nil, err
		}
	}
	asking := make([]*nats.Conn, r.clients)
	for i := range asking {
		nc, err := t.connect()
		if err != nil {
			return nil, err
		}
		asking[i] = nc
	}
	return t.timed(t.work, func(until time.Time) (int, error) {
		var total atomic.Int64
		errs := make([]error, len(asking))
		var wait sync.WaitGroup
		for i, nc := range asking {
			wait.Go(func() { errs[i] = ask(t.ctx, nc, until, &total) })
		}
		wait.Wait()
		return int(total.Load()), errors.Join(errs...)
	})
}

func ask(ctx context.Context, nc *nats.Conn, until time.Time, total *atomic.Int64) error {
	for time.Now().Before(until) {
		if _, err := nc.RequestWithContext(ctx, subject, payload); err != nil {
			return fmt.Errorf("request: %w", err)
		}
		total.Add(1)
	}
	return nil
}
