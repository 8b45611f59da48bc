package faultgen_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
)

func must[V any](v V, err error) V {
	if err != nil {
		panic(err)
	}
	return v
}

// stopInNATS makes a goroutine wait for the mutex that an ordered consumer holds during a request.
func stopInNATS(_ faultgen.T, c *weirtest.Cluster) {
	ctx := context.Background() // the context of a test ends before its cleanups
	js := must(jetstream.New(c.Connect()))
	must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
	consumer := must(js.OrderedConsumer(ctx, "S", jetstream.OrderedConsumerConfig{}))
	go func() { must(consumer.Info(ctx)) }()
	must(consumer.Info(ctx))
}

// abandonDownload leaves a goroutine of nats.go blocked for ever.
func abandonDownload(t faultgen.T, c *weirtest.Cluster) {
	store := must(must(jetstream.New(c.Connect())).CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "B"}))
	must(store.PutString(t.Context(), "report", "text"))
	must(store.Get(t.Context(), "report"))
	time.Sleep(time.Second)
}

func sleepUnderMutex(faultgen.T, *weirtest.Cluster) {
	var mu sync.Mutex
	mu.Lock()
	time.AfterFunc(time.Second, mu.Unlock)
	mu.Lock()
}

func leak(faultgen.T, *weirtest.Cluster) { go func() { select {} }() }

// ending is a way for a case to end, and what Check and Simulate must make of it.
type ending struct {
	name     string
	run      func(faultgen.T, *weirtest.Cluster)
	onlyOnce bool // the other cases do nothing
	passes   bool
	says     string // a regular expression
	limit    time.Duration
}

var endings = []ending{
	{name: "few skipped", run: stopInNATS, onlyOnce: true, passes: true, says: `1 of \d \w+ were skipped`},
	{name: "most skipped", run: stopInNATS, says: `too many.*orderedConsumer`},
	{name: "own mutex", run: sleepUnderMutex, limit: 3 * time.Second, says: `Unlock the mutex.*more than 3s.*sleepUnderMutex`},
	{name: "leak", run: leak, says: `faultgen_test.leak started`},
	{name: "download", run: abandonDownload, passes: true},
	{name: "error before a standstill", onlyOnce: true, says: `--- FAIL`, run: func(t faultgen.T, c *weirtest.Cluster) {
		t.Error("wrong total")
		stopInNATS(t, c)
	}},
	{name: "error before a skip", onlyOnce: true, says: `--- FAIL`, run: func(t faultgen.T, _ *weirtest.Cluster) {
		t.Error("wrong total")
		t.SkipNow()
	}},
	{name: "skip", onlyOnce: true, passes: true, run: func(t faultgen.T, _ *weirtest.Cluster) { t.SkipNow() }},
	{name: "panic before a standstill", says: `panic: wrong total`, run: func(t faultgen.T, c *weirtest.Cluster) {
		t.Cleanup(func() { stopInNATS(t, c) })
		panic("wrong total")
	}},
	{name: "panic after a download", says: `panic[^\n]*wrong total.*faultgen_test.init.func`, run: func(t faultgen.T, c *weirtest.Cluster) {
		abandonDownload(t, c)
		panic("wrong total")
	}},
	{name: "error in a cleanup", says: `wrong total`, run: func(t faultgen.T, _ *weirtest.Cluster) {
		t.Cleanup(func() { t.Error("wrong total") })
	}},
	{name: "open connection", says: `doReconnect.*close the connections`, run: func(_ faultgen.T, c *weirtest.Cluster) {
		must(nats.Connect(c.URL(), c.Options()...))
	}},
	{name: "drain", passes: true, run: func(t faultgen.T, c *weirtest.Cluster) {
		nc := c.Connect()
		must(nc.Subscribe("news", func(*nats.Msg) {}))
		if err := nc.Drain(); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Microsecond)
	}},
	{name: "supervised panic", says: `"app" has failed: wrong total`, run: func(_ faultgen.T, c *weirtest.Cluster) {
		c.Supervise("app", func(_ context.Context, nc *nats.Conn) {
			defer nc.Close()
			panic("wrong total")
		})
		time.Sleep(time.Second)
	}},
	{name: "supervised for ever", says: `"app" has not returned`, run: func(_ faultgen.T, c *weirtest.Cluster) {
		c.Supervise("app", func(context.Context, *nats.Conn) { select {} })
		time.Sleep(time.Second)
	}},
}

func TestEveryCaseEndsWithTheRightVerdict(t *testing.T) {
	gate.Only(t, "starts many processes")
	for _, e := range endings {
		for _, runner := range []string{"Check", "Simulate"} {
			t.Run(runner+" "+e.name, func(t *testing.T) {
				if os.Getenv(child) != "" {
					e.runWith(t, runner)
					return
				}
				t.Parallel()
				out, err := runAsChild(t, "-test.v", "-rapid.checks=2", "-rapid.shrinktime=1ns")
				if (err == nil) != e.passes || !regexp.MustCompile("(?s)"+e.says).MatchString(out) || strings.Contains(out, "flaky") {
					t.Errorf("got %v, want %q:\n%s", err, e.says, out)
				}
			})
		}
	}
}

func (e ending) runWith(t *testing.T, runner string) {
	runs := 0
	run := func(t faultgen.T, c *weirtest.Cluster) {
		runs++
		if runs == 1 || !e.onlyOnce {
			e.run(t, c)
		}
	}
	limit := weirtest.StandstillLimit(e.limit)
	if runner == "Simulate" {
		weirtest.Simulate(t, 3, func(t *testing.T, c *weirtest.Cluster) { run(t, c) }, limit)
		return
	}
	faultgen.Check(t, 1, during, rapid.Just(0), func(t faultgen.T, c *weirtest.Cluster, _ weirtest.Schedule, _ int) {
		c.PowerCut() // A property without any fault would fail.
		run(t.(*rapid.T), c)
	}, limit)
}

func TestParallelPropertiesShareNoTimer(t *testing.T) {
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			faultgen.Check(t, 1, during, rapid.Just(0), func(_ faultgen.T, c *weirtest.Cluster, _ weirtest.Schedule, _ int) {
				c.PowerCut()
				nc := c.Connect()
				for range 100 {
					must(nc.Request("$JS.API.INFO", nil, time.Second))
				}
			})
		})
	}
}
