//go:build unix

// Command trial runs one ordinary seed with some mutants switched on, and prints a mutant.Outcome as JSON.
//
// The command in the parent directory builds it with the mutants, and starts one process for each run. A mutant can loop for ever or use
// up the memory, and only the end of the process stops that.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"weir/sim"
	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/mutant"
)

const (
	// hangAfter is the processor time without a simulated event after which the server is taken to be in an endless loop.
	hangAfter   = 2 * time.Second
	memoryLimit = 1500 << 20
	stackLimit  = 100 << 20
)

func main() {
	seed := flag.Uint64("seed", 0, "the seed to run")
	nodes := flag.Int("nodes", 3, "the number of servers")
	total := flag.Int("mutants", 0, "the number of mutants in this build; the arguments are those to switch on")
	limit := flag.Duration("limit", time.Minute, "the processor time after which the run is given up")
	flag.Parse()

	var on []int
	for _, arg := range flag.Args() {
		id, err := strconv.Atoi(arg)
		if err != nil || id < 0 || id >= *total {
			fmt.Fprintf(os.Stderr, "trial: %q is no mutant; give numbers below that of -mutants, which is %d\n", arg, *total)
			os.Exit(2)
		}
		on = append(on, id)
	}
	mutant.Begin(*total, on)
	debug.SetGCPercent(400)
	debug.SetMaxStack(stackLimit)

	var events atomic.Uint64
	go guard(&events, *limit)
	countEvents := func(_ *world.World, tr *trace.Trace) {
		tr.Observe = func(trace.Code, uint64, uint64) { events.Add(1) }
	}
	result := sim.Run(plan.Generate(*seed, plan.Options{Swarm: true, Nodes: *nodes}), sim.Options{Watch: countEvents})

	outcome := mutant.Outcome{Class: result.Class(), Counts: mutant.Counts()}
	if outcome.Class != "" {
		outcome.Detail = result.Findings[0].Detail
	}
	finish(outcome)
}

// finishing keeps the guard and the run from both printing an outcome.
var finishing sync.Mutex

// finish prints the outcome and ends the process.
func finish(outcome mutant.Outcome) {
	finishing.Lock()
	if err := json.NewEncoder(os.Stdout).Encode(outcome); err != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// guard ends a run that hangs, grows without bound, or takes too long. It goes by processor time, so that the load of the machine does
// not change the verdict.
func guard(events *atomic.Uint64, limit time.Duration) {
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	var seen uint64
	var seenAt time.Duration
	for range time.Tick(100 * time.Millisecond) {
		used := processorTime()
		if n := events.Load(); n != seen {
			seen, seenAt = n, used
		}
		metrics.Read(memory)

		detail := fmt.Sprintf("after %d events", seen)
		switch {
		case used-seenAt > hangAfter:
			finish(mutant.Outcome{Class: "hang", Detail: detail})
		case memory[0].Value.Uint64() > memoryLimit:
			finish(mutant.Outcome{Class: "out-of-memory", Detail: detail})
		case used > limit:
			finish(mutant.Outcome{Class: mutant.TooSlow, Detail: detail})
		}
	}
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
