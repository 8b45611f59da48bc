//go:build unix

package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
)

// appsLoad is all applications on one cluster.
type appsLoad struct {
	*run
	leafURL   string
	instances []*instance

	// Senders stop first, so that receivers can get the rest.
	sending            context.Context
	senders, receivers sync.WaitGroup
	received           sync.Map // has receipts as keys
}

// receipt says that a subscriber has got the message of a publish.
type receipt struct {
	subscriber string
	publish    uint64
}

// instance is one copy of an application, with a connection of its own.
type instance struct {
	*record.Client
	meter
	load *appsLoad
	app  string
	// id is unique, and valid as a name of any kind.
	id string
	// home is the number of the server to which it connects first.
	home int
	// verify, if not nil, checks at the end what the log does not record.
	verify func() error
}

// underApps causes a fault in each round, while each application is at work on each server. It returns a cell for each application,
// or nil if they could not begin.
func (r *run) underApps(ctx context.Context, leafURL string, fault func(round int) error) (map[string]cell, error) {
	ctx, stopAll := context.WithCancel(ctx)
	sending, stopSending := context.WithCancel(ctx)
	l := &appsLoad{run: r, leafURL: leafURL, sending: sending}
	defer func() {
		stopSending()
		stopAll()
		l.senders.Wait()
		l.receivers.Wait()
	}()

	if err := l.start(ctx); err != nil {
		return nil, err
	}
	for round := range r.options.Rounds {
		if err := fault(round); err != nil {
			return l.cells(), fmt.Errorf("round %d: %w", round+1, err)
		}
		// A client that still waits for its timeout would miss the next fault. A longer stall shows in the table.
		_ = l.awaitProgress(ctx, requestMax)
		testbed.Sleep(ctx, calmTime)
	}
	if err := l.awaitProgress(ctx, readyMax); err != nil {
		l.violated(err)
	}

	// From here on subscribers wait for lack of messages, which is no stall. But operations that are under way may still fail.
	working := l.cells()
	stopSending()
	l.senders.Wait()
	cells := l.cells()
	for app, c := range cells {
		c.stall = working[app].stall
		cells[app] = c
	}

	_ = retry(ctx, l.checkReceived) // The judge says which messages are missing.
	for _, in := range l.instances {
		if in.verify == nil {
			continue
		}
		if err := in.verify(); err != nil {
			l.violated(err)
		}
	}
	return cells, nil
}

// start starts all instances, and begins to measure when each works.
func (l *appsLoad) start(ctx context.Context) error {
	l.subscribers = map[string][]string{}
	for _, a := range applications {
		for home := range clusterSize {
			client, err := l.connectAt(ctx, home)
			if err != nil {
				return err
			}

			in := &instance{Client: client, load: l, app: a.name, id: fmt.Sprint(strings.ReplaceAll(a.name, " ", "-"), home+1), home: home}
			in.reset()
			l.instances = append(l.instances, in)
			if err := retry(ctx, func(context.Context) error { return a.start(in, ctx) }); err != nil {
				return fmt.Errorf("start %s: %w", in.id, err)
			}
		}
	}

	err := l.awaitProgress(ctx, readyMax)
	for _, in := range l.instances {
		in.reset()
	}
	return err
}

// connectAt returns a client that knows all servers, begins with the one of a number, and is closed when ctx ends.
func (l *appsLoad) connectAt(ctx context.Context, server int) (*record.Client, error) {
	urls := strings.Split(l.cluster.URLs(), ",")
	urls = slices.Concat(urls[server:], urls[:server])

	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // The default would print into the table.
	client, err := l.log.Connect(strings.Join(urls, ","), nats.DontRandomize(), quiet)
	context.AfterFunc(ctx, client.Close)
	return client, err
}

// awaitProgress waits for the next success of every instance.
func (l *appsLoad) awaitProgress(ctx context.Context, patience time.Duration) error {
	begin := time.Now()
	for _, in := range l.instances {
		for !in.succeededAfter(begin) {
			if time.Since(begin) > patience {
				return fmt.Errorf("%s has stood still for %v on healthy servers; its errors: %v", in.id, patience, in.addTo(cell{}).errors)
			}
			if !testbed.Sleep(ctx, pollEvery) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// checkReceived fails unless all subscribers have all acknowledged messages. The senders must have stopped.
func (l *appsLoad) checkReceived(context.Context) error {
	for _, op := range l.log.Ops() {
		if op.Kind != history.Publish || op.Outcome != history.OK {
			continue
		}
		for _, name := range l.subscribers[op.Stream] {
			if _, ok := l.received.Load(receipt{name, op.ID}); !ok {
				return fmt.Errorf("%s lacks publish #%d", name, op.ID)
			}
		}
	}
	return nil
}

func (l *appsLoad) cells() map[string]cell {
	cells := map[string]cell{}
	for _, in := range l.instances {
		cells[in.app] = in.addTo(cells[in.app])
	}
	return cells
}

// violated reports a broken promise, from any goroutine.
func (l *appsLoad) violated(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report.Wrong = append(l.report.Wrong, err.Error())
}

// repeat takes turns in the background, with a pause before each, until the senders stop.
func (in *instance) repeat(pause time.Duration, turn func()) {
	in.load.senders.Go(func() {
		for testbed.Sleep(in.load.sending, max(pause, in.load.brake())) {
			turn()
		}
	})
}

// measure repeats an operation and counts its outcomes.
func (in *instance) measure(pause time.Duration, operation func() error) {
	in.repeat(pause, func() {
		in.begin()
		in.end(operation())
	})
}

// expectAll declares that the instance must get every acknowledged message of a stream.
func (in *instance) expectAll(stream string) {
	in.load.subscribers[stream] = append(in.load.subscribers[stream], in.id)
}

// receive counts the message of a publish, whose delivery the caller has recorded.
func (in *instance) receive(publish uint64) {
	in.load.received.Store(receipt{in.id, publish}, true)
	in.arrived()
}
