package specification

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/linearizability/check"
	"weir/linearizability/historyfile"
	"weir/spec/soak"
	_ "weir/spec/testseed"
)

// checkCases runs a property on a number of cases. rapid takes that number only as a flag.
func checkCases(t *testing.T, cases uint64, property func(*rapid.T)) {
	if err := flag.Set("rapid.checks", fmt.Sprint(cases)); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property)
}

// drawHistory returns a history of at most so many operations and a final state, and whether the specification allows it.
func drawHistory(g *generator, operations int) (h *history, right bool) {
	origin := pick(g, "healthy", "falsified", "buggy", "buggy")
	h = g.history(operations-pick(g, 3, 2, 1, 0, 0), origin == "buggy")
	if origin == "falsified" {
		g.falsify(h)
	}

	recordable := h.record()
	right = recordable && h.solvableWith()
	if origin == "healthy" && !right {
		g.t.Fatalf("brute force rejects a run of the specification:\n%v", h)
	}
	if !recordable {
		g.t.Skip("no client can record this history")
	}
	return h, right
}

func read(t *rapid.T, h *history) *historyfile.Stream {
	streams, err := historyfile.Read(strings.NewReader(h.String()))
	if err != nil {
		t.Fatalf("%v:\n%v", err, h)
	}
	return streams[0]
}

// compare fails unless the checker's verdict is right or a leniency explains it. It returns "right", "wrong" or the name of that leniency.
func compare(t *rapid.T, h *history, right bool) string {
	result, proofs := read(t, h).Decide(check.Options{})
	switch {
	case right && result.Verdict == check.Linearizable:
		return "right"
	case !right && result.Verdict == check.Violated:
		return "wrong"
	case result.Verdict != check.Linearizable:
		for _, v := range result.Violations {
			t.Log(v.Detail)
		}
		t.Fatalf("the checker says %q, with %d proofs, but brute force says right=%v:\n%v", result, len(proofs), right, h)
	}

	for _, l := range leniencies {
		if h.solvableWith(l) {
			return l.name
		}
	}
	if !h.solvableWith(leniencies...) {
		t.Fatalf("the checker accepts a wrong history, and no leniency explains that:\n%v", h)
	}
	return "several leniencies"
}

// With -v, the test prints how many histories each leniency explains.
func TestTheCheckerAgreesWithBruteForce(t *testing.T) {
	run := func(name string, cases uint64, operations int, focus feature) {
		t.Run(name, func(t *testing.T) {
			counts := map[string]int{}
			checkCases(t, cases, func(t *rapid.T) {
				h, right := drawHistory(newGenerator(t, focus, features), operations)
				counts[compare(t, h, right)]++
			})
			for _, outcome := range slices.Sorted(maps.Keys(counts)) {
				t.Logf("%6d %s", counts[outcome], outcome)
			}
			if 10*min(counts["right"], counts["wrong"]) < max(counts["right"], counts["wrong"]) {
				t.Error("one verdict is so rare that the property says little about it")
			}
		})
	}

	run("any feature", soak.Cases(1000, 100_000), 7, "")
	run("ten operations", soak.Cases(200, 20_000), 10, "")
	for _, f := range features {
		run(string(f), soak.Cases(150, 10_000), 7, f)
	}
}

func TestTheMembersOfABatchAgreeOnWhatHasExpired(t *testing.T) {
	for _, focus := range []feature{conditions, counters} {
		t.Run(string(focus), func(t *testing.T) {
			counts := map[string]int{}
			checkCases(t, soak.Cases(300, 10_000), func(t *rapid.T) {
				h := newGenerator(t, focus, []feature{discardNew, rollups}).batchAfterExpiry()
				counts[compare(t, h, h.solvableWith())]++
			})
			t.Log(counts)
			if counts["right"] == 0 || counts["wrong"] == 0 {
				t.Error("one verdict never occurs, so the property says nothing about it")
			}
		})
	}
}

// If nothing is removed and every request is answered, the rules that name a violation are exact, and so is the search without pruning.
func TestRulesAndUnprunedSearchAreExactOnAPlainLog(t *testing.T) {
	checkCases(t, soak.Cases(200, 2000), func(t *rapid.T) {
		g := newGenerator(t, "", nil)
		g.kinds = []kind{publish, publish, getLast}
		h, right := drawHistory(g, 7)
		if h.find(func(o *operation) bool { return o.unanswered || o.kind == final }) != nil {
			t.Skip("only the full search is exact on this history")
		}

		s := read(t, h)
		named := slices.ContainsFunc(check.Check(s.Records(), nil, &s.Rules), func(v check.Violation) bool {
			skipsSequence := strings.Contains(v.Detail, "can have stored only") // That rule has no class of its own.
			return v.Class != check.NoOrder || skipsSequence
		})
		ordered := len(check.SearchOrder(s.Records(), nil, &s.Rules, check.StepsMax)) == 0
		if named == right || ordered != right {
			t.Fatalf("right: %v, a rule is broken: %v, an order is found: %v\n%v", right, named, ordered, h)
		}
	})
}

func TestTheManualListsEachLeniency(t *testing.T) {
	page, err := os.ReadFile("../../docs/histories.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range leniencies {
		if !strings.Contains(string(page), "* **"+l.name+".**") {
			t.Errorf("docs/histories.md does not explain the leniency %q", l.name)
		}
	}
}
