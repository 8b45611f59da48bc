package mistakes

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
	"weir/spec/soak"
	"weir/spec/testseed"
)

var (
	show    = flag.Bool("show", false, "let the wrong forms fail, to see their counterexamples")
	servers = flag.Int("servers", 3, "the number of servers and replicas")
)

func TestMain(m *testing.M) {
	check(flag.Set("rapid.checks", fmt.Sprint(soak.Cases(30, 300))))
	check(flag.Set("rapid.nofailfile", "true"))
	m.Run()
}

// percentMin is the share of the soak's cases that must show a mistake. The goal is 5 %, at which 100 cases find a mistake in more than 99 %
// of all runs. The soak draws new cases each time, so it leaves room for chance.
const percentMin = 3

// compare demands that generated faults break a property with the wrong form of an application, and never with the corrected form.
func compare[Form any](t *testing.T, wrong, corrected Form, property func(run, Form) error) {
	gate.Only(t, "simulates many runs")

	t.Run("wrong", func(t *testing.T) {
		cases, shown := 0, 0
		eachCase(t, func(r run) error {
			if *show {
				return property(r, wrong)
			}
			// Only the full soak measures the rate.
			if shown == 0 || soak.Full() {
				cases++
				if property(r, wrong) != nil {
					shown++
				}
			}
			return nil
		})

		t.Logf("%d of %d cases show the mistake", shown, cases)
		// The gate's few cases are known to show each mistake. As few cases of another seed can miss one by chance.
		if shown == 0 && testseed.Get() == 1 || soak.Full() && 100*shown < percentMin*cases {
			t.Error("the generated faults find the mistake too seldom")
		}
	})
	t.Run("corrected", func(t *testing.T) {
		eachCase(t, func(r run) error { return property(r, corrected) })
	})
}

func eachCase(t *testing.T, property func(run) error) {
	requests := rapid.IntRange(1, int(window/pace))
	faultgen.Check(t, *servers, window, requests, func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, requests int) {
		// This ends a case that hangs. A deadline would replace the timeout that nats.go gives each request.
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(10*time.Minute, cancel).Stop()

		r := run{ctx: ctx, cluster: c, js: must(jetstream.New(c.Connect())), faults: faults, requests: requests}
		if err := property(r); err != nil {
			t.Fatal(err)
		}
	})
}
