package oracle_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"weir/spec/gate"
	"weir/spec/testseed"
)

// dice makes the uniform random choices of a comparison that needs too many of them for rapid. Its seed reproduces a failure.
type dice struct {
	*rand.Rand
	t     *testing.T
	seed  int
	trace []string
}

// share returns the number of runs of a comparison that runs once per so many sequences of the stream state machine.
func share(per int) int {
	sequences, err := strconv.Atoi(os.Getenv("ORACLE_SEQUENCES"))
	if err != nil {
		sequences = 2000
	}
	return max(sequences/per, 1)
}

// forSeeds runs a comparison share(per) times, of which it leaves most to the gate.
func forSeeds(t *testing.T, per int, run func(*dice)) {
	for seed := range int(gate.Sample(t, uint64(share(per)))) {
		run(&dice{Rand: rand.New(rand.NewPCG(uint64(seed), testseed.Get())), t: t, seed: seed})
	}
}

func pick[V any](d interface{ IntN(int) int }, values ...V) V { return values[d.IntN(len(values))] }

// equal fails the test unless both values print alike.
func (d *dice) equal(what string, got, want any) {
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		d.t.Helper()
		d.t.Fatalf("seed %d: %s\nmodel:  %.2000s\noracle: %.2000s\n%s", d.seed, what, g, w, strings.Join(d.trace, "\n"))
	}
}

// damage returns a copy of data that is cut off, or has one byte changed or inserted. It favors the start, where lengths and versions are.
func damage(r *rand.Rand, data []byte) []byte {
	data = slices.Clone(data)
	at := r.IntN(min(len(data), pick(r, 8, 40, len(data), len(data))))
	switch r.IntN(6) {
	case 0:
		return data[:at]
	case 1:
		return slices.Insert(data, at, 0xff)
	}
	data[at] ^= pick(r, 1, 1<<r.IntN(8), byte(1+r.IntN(255)))
	return data
}
