package weirtest_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

// outbox stands for a table of the application's database: events are written to it in the transaction that they tell of.
type outbox struct {
	mu     sync.Mutex
	events []string
	sent   int // how many have been acknowledged
}

// next returns the oldest event that has not been acknowledged.
func (o *outbox) next() (id int, event string, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.sent == len(o.events) {
		return 0, "", false
	}
	return o.sent, o.events[o.sent], true
}

// relay publishes the events of the outbox in their order.
func (o *outbox) relay(ctx context.Context, js jetstream.JetStream) {
	for id, event, ok := o.next(); ok; id, event, ok = o.next() {
		if publish(ctx, js, id, event) != nil {
			continue // The outcome is unknown. The next attempt has the same id, so the message is stored only once.
		}
		o.mu.Lock()
		o.sent++
		o.mu.Unlock()
	}
}

func publish(ctx context.Context, js jetstream.JetStream, id int, event string) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	_, err := js.Publish(ctx, "events", []byte(event), jetstream.WithMsgID(fmt.Sprint("event ", id)))
	return err
}

// All events of an outbox arrive once and in order, although the power fails again and again while they are relayed.
func Example_outbox() {
	run(func(t weirtest.T) {
		c := weirtest.Start(t)
		ctx := context.Background()
		js, err := jetstream.New(c.Connect())
		if err != nil {
			t.Fatalf("%v", err)
		}
		events, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "events"})
		if err != nil {
			t.Fatalf("%v", err)
		}
		o := &outbox{}
		for i := range 200 {
			o.events = append(o.events, fmt.Sprint("order ", i, " was paid"))
		}

		done := make(chan struct{})
		go func() {
			defer close(done)
			o.relay(ctx, js)
		}()
		for range 3 {
			c.PowerCut()
		}
		<-done

		info, err := events.Info(ctx)
		if err != nil {
			t.Fatalf("%v", err)
		}
		last, err := events.GetMsg(ctx, info.State.LastSeq)
		if err != nil {
			t.Fatalf("%v", err)
		}
		fmt.Printf("%d events, the last: %s\n", info.State.Msgs, last.Data)
	})
	// Output: 200 events, the last: order 199 was paid
}
