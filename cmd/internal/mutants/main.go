// Command mutants measures how many random one-line bugs the simulator and other tests catch. `make mutants` runs it in the root of the checkout.
//
// It draws a sample of small changes to the server's source (scope.go, sites.go), builds the simulator once with each change behind a switch
// (rewrite.go, build.go), and runs ordinary seeds with the switches on (measure.go, groups.go). Other tests then run on the survivors
// (tests.go, suites.go). Progress goes to the standard error, and the report to the standard output. A measurement that was stopped
// continues when it is started with the same seed (journal.go). docs/internals/simulator.md describes the method.
package main

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
)

// seedsPerSample keeps the simulator's seeds of two samples apart.
const seedsPerSample = 10_000

func main() {
	seed := flag.Uint64("seed", 1+rand.Uint64N(1_000_000), "chooses the mutants and the simulator's seeds; a new one by default")
	count := flag.Int("mutants", 240, "the number of mutants")
	surveySeeds := flag.Int("survey", 140, "the number of seeds that first run without mutants")
	groupSeeds := flag.Int("seeds", 1200, "the number of further seeds, on which the survivors run in groups")
	withTests := flag.Bool("tests", true, "run other tests on the mutants that the seeds do not catch")
	flag.Parse()

	if err := run(*seed, *count, *surveySeeds, *groupSeeds, *withTests); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(seed uint64, count, surveySeeds, groupSeeds int, withTests bool) error {
	if count < 1 || surveySeeds < 0 || groupSeeds < 0 {
		return errors.New("-mutants must be at least 1, and -survey and -seeds must not be negative")
	}
	mutants, total, err := sample(os.DirFS("."), seed, count)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "SEED=%d has chosen %d of %d possible mutants; building the simulator with them takes minutes\n", seed, count, total)
	if err := os.MkdirAll("bin", 0o755); err != nil {
		return err
	}
	j, err := openJournal(fmt.Sprintf("bin/mutants-%d.jsonl", seed))
	if err != nil {
		return err
	}
	defer j.file.Close()
	p, err := build(mutants, j)
	if err != nil {
		return err
	}

	m := &measurement{run: p.run, workers: runtime.GOMAXPROCS(0), progress: os.Stderr, fates: make([]fate, count)}
	if err := m.measure(seed*seedsPerSample, surveySeeds, groupSeeds); err != nil {
		return err
	}
	if withTests {
		suites := suitesFor(mutants)
		tests := make([][]test, len(suites))
		err := m.stage("building the tests", len(suites), func(i int) (err error) {
			tests[i], err = p.buildTests(suites[i])
			return err
		})
		if err == nil {
			err = m.measureTests(mutants, slices.Concat(tests...))
		}
		if err != nil {
			return err
		}
	}

	m.report(os.Stdout, mutants)
	fmt.Printf("\nTo run one mutant again: %s -mutants %d -nodes NODES -seed SEED NUMBER\n", p.path, count)
	bySeeds, inAll := m.score()
	fmt.Printf("SEED=%d: %d seeds caught %d of %d mutants\n", seed, surveySeeds+groupSeeds, bySeeds, count)
	if withTests {
		fmt.Printf("SEED=%d: with %d other tests, %d of %d mutants were caught\n", seed, len(m.tests), inAll, count)
	}
	return nil
}
