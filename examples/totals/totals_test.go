package totals

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

var show = flag.Bool("show", false, "let the test without the header fail, to see its counterexample")

func TestMain(m *testing.M) {
	// To try more cases, pass for example -rapid.checks=500.
	if err := flag.Set("rapid.checks", "20"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

const (
	servers, workers = 3, 3
	faultsLast       = 5 * time.Second
)

// workload is what the application does during the faults.
type workload struct {
	// Amounts are those of the orders, which go to two customers in turn.
	Amounts []int
	// Replay makes an operator create the consumer anew in the end, so that all orders come again.
	Replay bool
}

var workloads = rapid.Custom(func(t *rapid.T) workload {
	return workload{Amounts: rapid.SliceOfN(rapid.IntRange(1, 9), 1, 20).Draw(t, "amounts"), Replay: rapid.Bool().Draw(t, "replay")}
})

func TestEachTotalIsTheSumOfItsOrders(t *testing.T) {
	gate.Only(t, "simulates many runs")
	faultgen.Check(t, servers, faultsLast, workloads, func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, load workload) {
		if got, want := process(t, c, faults, load, Work); !maps.Equal(got, want) {
			t.Fatalf("the totals are %v, want %v", got, want)
		}
	})
}

func TestWithoutTheHeaderAnOrderCountsTwice(t *testing.T) {
	gate.Only(t, "simulates many runs")
	work := func(ctx context.Context, js jetstream.JetStream) error { return Work(ctx, withoutHeader{js}) }

	found := false
	faultgen.Check(t, servers, faultsLast, workloads, func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, load workload) {
		if got, want := process(t, c, faults, load, work); !maps.Equal(got, want) {
			found = true
			if *show {
				t.Fatalf("the totals are %v, want %v", got, want)
			}
		}
	})
	if !found && !*show {
		t.Error("no case has led to a wrong total, so the other test shows nothing")
	}
}

// withoutHeader drops the header, which is the same as a server that ignores it.
type withoutHeader struct{ jetstream.JetStream }

func (js withoutHeader) PublishMsg(ctx context.Context, m *nats.Msg, options ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	m.Header.Del("Weir-Once")
	return js.JetStream.PublishMsg(ctx, m, options...)
}

// process publishes orders under faults, and waits until the workers have finished them. It returns the totals and the sums, by customer.
func process(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, load workload, work func(context.Context, jetstream.JetStream) error,
) (totals, sums map[string]int) {
	ctx, js := t.Context(), must(jetstream.New(c.Connect(nats.MaxReconnects(-1))))
	orders := must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}, Replicas: servers}))
	config := jetstream.ConsumerConfig{Durable: "totals", AckWait: 2 * time.Second}
	consumer := must(orders.CreateConsumer(ctx, config))
	bucket := must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "TOTALS", Replicas: servers}))
	for n := range workers {
		c.Supervise(fmt.Sprint("worker-", n), func(ctx context.Context, nc *nats.Conn) {
			_ = work(ctx, must(jetstream.New(nc))) // it is started again
		})
	}

	sums = map[string]int{}
	c.Play(faults)
	for n, amount := range load.Amounts {
		customer := []string{"acme", "zenith"}[n%2]
		sums[customer] += amount
		eventually(t, func() error {
			// Nothing comes before the first publisher, so it needs an ID to make its retries safe.
			_, err := js.Publish(ctx, "orders."+customer, []byte(strconv.Itoa(amount)), jetstream.WithMsgID(strconv.Itoa(n)))
			return err
		})
		time.Sleep(faultsLast / 20)
	}
	c.Heal()
	if load.Replay {
		eventually(t, func() error {
			if err := orders.DeleteConsumer(ctx, "totals"); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
				return err
			}
			_, err := orders.CreateConsumer(ctx, config)
			return err
		})
	}

	eventually(t, func() error {
		info, err := consumer.Info(ctx)
		if err == nil && int(info.NumPending)+info.NumAckPending > 0 {
			err = fmt.Errorf("%d orders wait for a worker, and %d for an ack", info.NumPending, info.NumAckPending)
		}
		return err
	})
	totals = map[string]int{}
	for _, customer := range slices.Sorted(maps.Keys(sums)) {
		eventually(t, func() error {
			entry, err := bucket.Get(ctx, customer)
			if err == nil {
				totals[customer], err = strconv.Atoi(string(entry.Value()))
			}
			return err
		})
	}
	return totals, sums
}

// eventually repeats an attempt until it succeeds, for up to a minute of virtual time.
func eventually(t faultgen.T, attempt func() error) {
	end := time.Now().Add(time.Minute)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(end) {
			t.Fatal(err)
		}
		time.Sleep(time.Second / 4)
	}
}

func must[V any](v V, err error) V {
	if err != nil {
		panic(err)
	}
	return v
}
