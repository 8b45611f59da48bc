package main

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"weir/spec/mutant"
)

// The mutants of pretend. All further ones are harmless.
const (
	obvious = iota
	subtle
	sluggish
	unreachable
	ineffective
	firstHarmless

	pretendedMutants = 30
	brokenSeed       = 61
)

// pretend stands in for the simulator.
func pretend(t trial) (result, error) {
	r := result{trial: t}
	r.Counts = slices.Repeat([]mutant.Count{{Reached: 1, Differed: 1}}, pretendedMutants)
	r.Counts[unreachable], r.Counts[ineffective] = mutant.Count{}, mutant.Count{Reached: 1}
	switch {
	case t.seed == brokenSeed, slices.Contains(t.on, obvious), slices.Contains(t.on, subtle) && t.seed >= 80:
		r.Class = "lost-message"
	case slices.Contains(t.on, sluggish):
		r.Outcome = mutant.Outcome{Class: mutant.TooSlow}
	}
	return r, nil
}

func TestOnlyAMutantThatFailsASeedByItselfIsCaught(t *testing.T) {
	m := &measurement{run: pretend, workers: 1, progress: io.Discard, fates: make([]fate, pretendedMutants)}
	if err := m.measure(0, 20, 100); err != nil {
		t.Fatal(err)
	}
	want := []string{caughtHeading, caughtHeading, slowHeading, unreachedHeading, noDifferenceHeading}
	for id, f := range m.fates {
		if id >= firstHarmless {
			want = append(want, survivedHeading)
		}
		if f.heading() != want[id] {
			t.Errorf("mutant %d is listed under %q, want %q", id, f.heading(), want[id])
		}
	}

	mutants := make([]site, pretendedMutants)
	mutants[unreachable] = site{file: "disk/wal/log.go", line: 7, function: "Append", change: negate, excerpt: "full"}
	var report strings.Builder
	m.report(&report, mutants)
	for _, line := range []string{unreachedHeading + " (1):\n    3  disk/wal/log.go:7 in Append: negate `full`\n", "--replay 61: lost-message"} {
		if !strings.Contains(report.String(), line) {
			t.Errorf("the report lacks %q:\n%s", line, &report)
		}
	}
}

func TestATrialThatCannotRunEndsTheMeasurement(t *testing.T) {
	killed := errors.New("killed")
	m := &measurement{run: func(trial) (result, error) { return result{}, killed }, workers: 4, progress: io.Discard, fates: make([]fate, 1)}
	err := m.measure(0, 20, 20)
	if _, caught := m.score(); !errors.Is(err, killed) || caught != 0 {
		t.Errorf("the measurement has caught %d mutants, and ended with %v", caught, err)
	}
}
