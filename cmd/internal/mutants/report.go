package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// Headings of the report, in its order.
const (
	caughtHeading       = "Caught by a seed"
	testedHeading       = "Caught by another test"
	survivedHeading     = "Survived, although they changed what the server did"
	slowHeading         = "Survived, and made a run too slow to finish"
	noDifferenceHeading = "Survived, and the seeds ran their code only with values for which they make no difference"
	unreachedHeading    = "Survived, and no seed reached their code"
)

func (f fate) heading() string {
	switch {
	case f.caught != nil:
		return caughtHeading
	case f.failedTest != "":
		return testedHeading
	case f.slow:
		return slowHeading
	case f.differed:
		return survivedHeading
	case f.reached:
		return noDifferenceHeading
	default:
		return unreachedHeading
	}
}

// report lists the mutants by their fates, and then the seeds and tests that fail without a mutant.
func (m *measurement) report(out io.Writer, mutants []site) {
	byHeading := map[string][]int{}
	for id, f := range m.fates {
		byHeading[f.heading()] = append(byHeading[f.heading()], id)
	}
	inSourceOrder := func(a, b int) int {
		return cmp.Or(cmp.Compare(mutants[a].file, mutants[b].file), cmp.Compare(mutants[a].line, mutants[b].line))
	}

	for _, heading := range []string{caughtHeading, testedHeading, survivedHeading, slowHeading, noDifferenceHeading, unreachedHeading} {
		ids := byHeading[heading]
		if len(ids) == 0 {
			continue
		}
		slices.SortStableFunc(ids, inSourceOrder)
		fmt.Fprintf(out, "\n%s (%d):\n", heading, len(ids))
		for _, id := range ids {
			fmt.Fprintf(out, "%5d  %s\n", id, mutants[id])
			if r := m.fates[id].caught; r != nil {
				fmt.Fprintf(out, "       by -nodes %d -seed %d: %s: %s\n", r.nodes, r.seed, r.Class, oneLine(r.Detail))
			} else if test := m.fates[id].failedTest; test != "" {
				fmt.Fprintf(out, "       by %s\n", test)
			}
		}
	}

	if len(m.broken) > 0 {
		fmt.Fprintf(out, "\nSeeds that fail without any mutant, and do not count (%d):\n", len(m.broken))
	}
	for _, r := range m.broken {
		fmt.Fprintf(out, "       weir sim --nodes %d --replay %d: %s: %s\n", r.nodes, r.seed, r.Class, oneLine(r.Detail))
	}

	leftOut := slices.DeleteFunc(slices.Clone(m.tests), func(t test) bool { return t.baseline.Ending == passed })
	if len(leftOut) > 0 {
		fmt.Fprintf(out, "\nTests that do not pass without any mutant, and do not count (%d):\n", len(leftOut))
	}
	for _, t := range leftOut {
		fmt.Fprintf(out, "       %s: %s %s\n", t, t.baseline.Ending, t.baseline.Detail)
	}
}
