//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
)

// routed is the outcome of a core message that has reached a subscriber on another server.
const routed = "core messages routed"

// coreEvery is the time between two core messages of a flow.
const coreEvery = 10 * time.Millisecond

// coreFlow is a publisher on one server and a subscriber on another. Neither reconnects.
type coreFlow struct {
	name      string
	publisher *nats.Conn
	sub       *nats.Subscription
}

// withCoreTraffic runs f while core messages flow from each of the servers to each other one, and counts what became of them.
func (r *run) withCoreTraffic(ctx context.Context, servers []*testbed.Server, f func() error) error {
	var connections []*nats.Conn
	for _, s := range servers {
		nc, err := nats.Connect(s.URL(), nats.NoReconnect())
		if err != nil {
			return err
		}
		defer nc.Close()
		connections = append(connections, nc)
	}
	var flows []coreFlow
	for from, publisher := range connections {
		for to, subscriber := range connections {
			if from == to {
				continue
			}
			flow := coreFlow{name: servers[from].Name + " to " + servers[to].Name, publisher: publisher}
			if err := flow.open(ctx, subscriber); err != nil {
				return err
			}
			flows = append(flows, flow)
		}
	}
	result := make(chan error, 1)
	go func() { result <- f() }()
	tick := time.NewTicker(coreEvery)
	defer tick.Stop()
	for sent := 1; ; sent++ {
		for _, flow := range flows {
			_ = flow.publisher.Publish(flow.sub.Subject, fmt.Append(nil, sent)) // a failure shows as a missing message
		}
		select {
		case <-tick.C:
		case err := <-result:
			for _, flow := range flows {
				flow.receive(sent, r)
			}
			return err
		}
	}
}

// open subscribes, and sends empty messages until the publisher's server knows of the subscription.
func (f *coreFlow) open(ctx context.Context, subscriber *nats.Conn) (err error) {
	if f.sub, err = subscriber.SubscribeSync(nats.NewInbox()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	for ctx.Err() == nil {
		if err := f.publisher.Publish(f.sub.Subject, nil); err != nil {
			return err
		}
		if _, err := f.sub.NextMsg(coreEvery); !errors.Is(err, nats.ErrTimeout) {
			return err
		}
	}
	return fmt.Errorf("no core message gets from %s", f.name)
}

// receive expects the numbers from 1 to sent, in order.
func (f *coreFlow) receive(sent int, r *run) {
	for want := 1; want <= sent; {
		m, err := f.sub.NextMsg(requestMax)
		if err == nil && len(m.Data) == 0 {
			continue // left over from open
		}
		if err != nil || string(m.Data) != fmt.Sprint(want) {
			r.count(routed, fmt.Errorf("one from %s is missing", f.name))
			return
		}
		r.count(routed, nil)
		want++
	}
}
