package faultgen

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// T is the test of one case. Nothing can be drawn from it, because Check has to know the whole input of a case before the case runs.
type T interface {
	rapid.TB
	Context() context.Context
	Cleanup(func())
}

// clusterSeeds is the number of seeds that Check draws from. Shrinking tries the smaller ones in turn, so more would make it slower.
const clusterSeeds = 64

// Check tests a property of an application under faults, and shrinks the first case that fails.
//
// A case consists of an input, a schedule of faults that begin and end within during, and the seed of the cluster. For each case, Check
// starts that many servers in virtual time, with the options, and calls property. The property creates its streams, calls c.Play(faults), runs
// the application and checks the result. The schedules are like those of Schedules, but also have weirtest.SilentPowerOff.
// For several inputs generate a struct, and for none pass rapid.Just(0).
//
// While it shrinks, rapid asks for the same few cases hundreds of times. Check runs each case once and remembers the result, so the property
// must depend only on its arguments. Inputs are compared by their contents, also behind pointers; one that holds a function or a channel runs
// every time. The last counterexample always runs again, and Check says so if it passes then.
//
// If the property passes, Check logs how many faults met a message. The flag -v of go test shows that line.
func Check[V any](t *testing.T, servers int, during time.Duration, inputs *rapid.Generator[V],
	property func(t T, c *weirtest.Cluster, faults weirtest.Schedule, input V), options ...weirtest.Option,
) {
	t.Helper()
	schedules := rapid.Map(schedulesOf(append(slices.Clip(kinds), weirtest.SilentPowerOff), servers, during), withRoundLengths)
	results := map[fingerprint]any{}
	var total coverage

	rapid.Check(t, func(rt *rapid.T) {
		rt.Helper()
		input := inputs.Draw(rt, "input")
		faults := schedules.Draw(rt, "faults")
		seed := rapid.Uint64Range(0, clusterSeeds-1).Draw(rt, "seed")

		// rapid fails the test before it calls the property for the last time, to show the counterexample.
		confirming := t.Failed()
		key, complete := fingerprintOf(input, faults, seed)
		failure, known := results[key]
		if !known || !complete || confirming {
			failure = runCase(rt, func(rt *rapid.T) {
				drawn := []weirtest.Option{weirtest.Servers(servers), weirtest.Seed(seed)}
				c := weirtest.Start(rt, append(drawn, options...)...)
				property(rt, c, faults, input)
				total.add(len(faults), c.FaultsMet())
			})
			results[key] = failure
		}

		if failure != nil {
			panic(failure)
		}
		if confirming {
			rt.Log("faultgen: this case failed once, but passed when it ran again; the property depends on more than its arguments")
		}
	})
	t.Logf("faultgen: %v", total)
}

// coverage counts the cases that have run and their faults, and how many of each met a message.
type coverage struct{ cases, casesMet, faults, faultsMet int }

func (c *coverage) add(faults, met int) {
	c.cases++
	c.casesMet += min(met, 1)
	c.faults += faults
	c.faultsMet += met
}

func (c coverage) String() string {
	if c.faultsMet == 0 {
		return fmt.Sprintf("no fault met a message that it was aimed at, so these %d cases say little about lost messages; "+
			"call c.Play(faults) just before the application sends its messages, and c.Heal() only afterwards", c.cases)
	}
	return fmt.Sprintf("%d of %d faults met a message that they were aimed at, in %d of %d cases", c.faultsMet, c.faults, c.casesMet, c.cases)
}

// withRoundLengths rounds the lengths and delays of faults down to one digit. A bug seldom depends on more, and most attempts at shrinking
// them then lead to a case that has already run.
func withRoundLengths(faults weirtest.Schedule) weirtest.Schedule {
	round := func(d time.Duration) time.Duration {
		unit := time.Millisecond
		for d >= 10*unit {
			unit *= 10
		}
		return d.Truncate(unit)
	}
	for i := range faults {
		f := &faults[i]
		f.By = round(f.By)
		// An aimed fault has to wait for its message until the window ends.
		if f.Aim.Message == 0 {
			f.For = round(f.For)
		}
	}
	return faults
}

// runCase runs a case in virtual time. It returns the panic with which rapid ends a failed or skipped case, or nil. That value holds the
// place of the failure, by which rapid tells one bug from another.
func runCase(t *rapid.T, run func(*rapid.T)) (failure any) {
	defer func() { failure = recover() }()
	rapid.SyncTest(t, run)
	return nil
}
