package sim

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"strconv"
	"testing"

	"weir/sim/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

// The ordinary seeds are those that `weir sim` runs without further flags. Two tests divide them, so that the gate runs each seed once.
var (
	// lastQuickSeed is the last seed of `make test`, unless WEIR_SEEDS names another. lastSeed is the last seed of the gate or the soak.
	lastQuickSeed = 3
	lastSeed      = soak.Cases(15, 100)
)

// repeatedBelow gives, by the number of servers, the first seed that is not run a second time to compare the hashes.
var repeatedBelow = map[int]uint64{1: soak.Cases(10, 60), 3: 8, 5: soak.Cases(2, math.MaxUint64)}

func TestFirstSeedsPass(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many runs")
	}

	for _, nodes := range []int{1, 3} {
		for seed := range lastOfFirstSeeds(t) + 1 {
			runOrdinary(t, nodes, seed, seed < repeatedBelow[nodes])
		}
	}
}

func TestRemainingSeedsPass(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	done := lastOfFirstSeeds(t)
	for _, nodes := range []int{1, 3} {
		for seed := done + 1; seed <= lastSeed; seed++ {
			runOrdinary(t, nodes, seed, seed < repeatedBelow[nodes])
		}
	}

	// Five servers cost most, so they get a fifth of the seeds.
	for seed := uint64(1); seed <= max(done, lastSeed)/5; seed++ {
		runOrdinary(t, 5, seed, seed < repeatedBelow[5])
	}
}

// lastOfFirstSeeds returns the seed at which TestFirstSeedsPass ends.
func lastOfFirstSeeds(t *testing.T) uint64 {
	text := cmp.Or(os.Getenv("WEIR_SEEDS"), strconv.Itoa(lastQuickSeed))
	seed, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		t.Fatalf("SEEDS or WEIR_SEEDS must be a number of seeds, not %q", text)
	}
	return seed
}

// runOrdinary runs a seed in a parallel subtest. If it is repeated, the second run keeps its trace, which must not change the hash.
func runOrdinary(t *testing.T, nodes int, seed uint64, repeated bool) {
	t.Run(fmt.Sprintf("nodes=%d/seed=%d", nodes, seed), func(t *testing.T) {
		t.Parallel()
		options := plan.Options{Swarm: true, Nodes: nodes}
		command := fmt.Sprintf("weir sim --nodes %d --from %d --seeds 1", nodes, seed)

		first := Run(plan.Generate(seed, options), Options{})
		if first.Class() != "" {
			f := first.Findings[0]
			t.Fatalf("%s at %d ms: %s\nreplay and shrink: %s", f.Class, f.At/1_000_000, f.Detail, command)
		}
		if !repeated {
			return
		}

		second := Run(plan.Generate(seed, options), Options{Keep: true})
		if second.Hash != first.Hash {
			t.Errorf("two runs have the hashes %016x and %016x\nreplay: %s --twice", first.Hash, second.Hash, command)
		}
	})
}
