package weirtest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim"
	"weir/sim/question"
	"weir/sim/weirtest"
	"weir/spec/gate"
)

// The workers of plans only imitate nats.go. Here the library itself goes through the same outages.

// planWorker has a consumer of its own, and is connected to the stream's leader.
type planWorker struct {
	fetch   bool
	batch   int
	timeout time.Duration
}

// planWorkers have the defaults of plans, and those of the library.
var planWorkers = []planWorker{
	{batch: 1, timeout: 5 * time.Second},
	{batch: jetstream.DefaultMaxMessages, timeout: jetstream.DefaultExpires},
	{fetch: true, batch: 1, timeout: 5 * time.Second},
	{fetch: true, batch: 1, timeout: jetstream.DefaultExpires},
}

type planOutage struct {
	// fault and publisher are in the words of a plan.
	fault, publisher string
	lasts            time.Duration
	begin            func(c *weirtest.Cluster, leader int)
}

const (
	planDuration = 25 * time.Second
	planFaultAt  = 2200 * time.Millisecond
	planEvery    = 250 * time.Millisecond
	planAckWait  = 5 * time.Second
)

func TestWorkersOfPlansStallLikeThoseOfTheLibrary(t *testing.T) {
	gate.Only(t, "runs several clusters through outages")
	for _, o := range []planOutage{
		{fault: "kill: leader", publisher: question.Follower, lasts: 3 * time.Second, begin: func(c *weirtest.Cluster, s int) { c.PowerOff(s) }},
		{fault: "kill: [follower, follower]", publisher: question.Leader, lasts: 8 * time.Second, begin: killOthers},
		{fault: "partition: leader", publisher: question.Follower, lasts: 12 * time.Second, begin: cutOffHome},
	} {
		t.Run(o.fault, func(t *testing.T) {
			simulated := o.stallsInPlan(t)
			weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
				for i, stall := range o.stallsOfLibrary(t, c) {
					w := planWorkers[i]
					report := t.Logf
					if (stall - simulated[i]).Abs() > 2*time.Second {
						report = t.Errorf
					}
					report("with fetch %t and timeout %v, nats.go stalls for %v, and a plan for %v",
						w.fetch, w.timeout, question.Rounded(stall), question.Rounded(simulated[i]))
				}
			}, weirtest.Servers(3))
		})
	}
}

func (o planOutage) stallsInPlan(t *testing.T) (stalls []time.Duration) {
	text := fmt.Sprintf("duration: %v\nfaults: [{at: %v, %s, for: %v}]\n", planDuration, planFaultAt, o.fault, o.lasts)
	text += fmt.Sprintf("clients:\n- {publish: S, every: %v, server: %s}\n", planEvery, o.publisher)
	for _, w := range planWorkers {
		text += fmt.Sprintf("- {consume: S, server: leader, ack_wait: %v, fetch: %t, batch: %d, timeout: %v}\n", planAckWait, w.fetch, w.batch, w.timeout)
	}
	q, err := question.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	result := sim.Run(q.Plan(0), sim.Options{})
	if result.Class() != "" {
		t.Fatal(result.Findings)
	}

	for _, figures := range result.Seen.Answer.(*question.Answer).Figures[1:] {
		i := slices.IndexFunc(figures, func(f question.Figure) bool { return f.Name == question.LongestStall })
		stalls = append(stalls, time.Duration(figures[i].Value))
	}
	return stalls
}

// stallsOfLibrary returns the longest time without a message for each worker.
func (o planOutage) stallsOfLibrary(t *testing.T, c *weirtest.Cluster) []time.Duration {
	c.UseProductionRouteTimers()
	if _, err := connectTo(t, c, 0).CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(question.Setup)
	leader := c.Leader("S")
	publisher := connectTo(t, c, map[string]int{question.Leader: leader, question.Follower: (leader + 1) % 3}[o.publisher])

	ctx, cancel := context.WithTimeout(t.Context(), planDuration)
	defer cancel()
	var running sync.WaitGroup
	stalls := make([]time.Duration, len(planWorkers))
	for i, w := range planWorkers {
		config := jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), AckWait: planAckWait}
		consumer, err := connectTo(t, c, leader).CreateConsumer(ctx, "S", config)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { stalls[i] = w.work(ctx, t, consumer) })
	}
	running.Go(func() {
		for ctx.Err() == nil {
			_, _ = publisher.Publish(t.Context(), "S", []byte("job")) // as in the plan, a failed publish is given up
			time.Sleep(planEvery)
		}
	})

	time.Sleep(planFaultAt)
	o.begin(c, leader)
	time.Sleep(o.lasts)
	c.Heal()
	running.Wait()
	return stalls
}

// work acknowledges messages until the deadline of ctx, and returns the longest time without one.
func (w planWorker) work(ctx context.Context, t *testing.T, consumer jetstream.Consumer) (stall time.Duration) {
	last := time.Now()
	handle := func(m jetstream.Msg) {
		stall, last = max(stall, time.Since(last)), time.Now()
		if err := m.Ack(); err != nil {
			t.Error(err)
		}
	}

	pull := w.consume
	if w.fetch {
		pull = w.fetchInLoop
	}
	if err := pull(ctx, consumer, handle); err != nil {
		t.Error(err)
	}
	end, _ := ctx.Deadline()
	return max(stall, end.Sub(last))
}

func (w planWorker) consume(ctx context.Context, consumer jetstream.Consumer, handle jetstream.MessageHandler) error {
	call, err := consumer.Consume(handle, jetstream.PullMaxMessages(w.batch), jetstream.PullExpiry(w.timeout))
	if err != nil {
		return err
	}
	closed := call.Closed()
	<-ctx.Done()
	call.Stop()
	<-closed
	return nil
}

func (w planWorker) fetchInLoop(ctx context.Context, consumer jetstream.Consumer, handle jetstream.MessageHandler) error {
	for ctx.Err() == nil {
		batch, err := consumer.Fetch(w.batch, jetstream.FetchMaxWait(w.timeout))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			handle(m)
		}
		if batch.Error() != nil {
			time.Sleep(100 * time.Millisecond)
		}
	}
	return nil
}
