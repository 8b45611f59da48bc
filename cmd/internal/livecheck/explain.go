package livecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/linearizability/narrate"
	"weir/linearizability/witness"
)

// clockLayout is the layout of times of day.
const clockLayout = "15:04:05.000"

// examplesMax bounds the violations of one class that are explained.
const examplesMax = 3

// Explanation is all violations of one class.
type Explanation struct {
	// Class names the kind of violation, and Count is how often it occurred.
	Class string
	Count int
	// Examples are the clearest of them.
	Examples []Example
	// Times are when all of them were seen, as far as that is known.
	Times []time.Time
}

// Example is one violation.
type Example struct {
	// Sentence says what is wrong.
	Sentence string
	// Steps are the operations that prove it. The offending one is the last.
	Steps []Step
}

// Step is one operation of a proof.
type Step struct {
	// Call and Return are when it began and ended.
	Call, Return time.Time
	// Who names the client and its server, What the request and its result.
	Who, What string
}

// explain explains findings, grouped by class. base is time 0 of their history.
func explain(findings []witness.Finding, base time.Time) []Explanation {
	// The clearest proof is short, and has a wide gap between its operations.
	clearest := slices.SortedStableFunc(slices.Values(findings), func(a, b witness.Finding) int {
		return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(len(a.Proof), len(b.Proof)), cmp.Compare(narrate.Gap(b), narrate.Gap(a)))
	})
	var groups []Explanation
	for _, f := range clearest {
		if len(groups) == 0 || groups[len(groups)-1].Class != string(f.Class) {
			groups = append(groups, Explanation{Class: string(f.Class)})
		}
		g := &groups[len(groups)-1]
		g.Times = append(g.Times, base.Add(time.Duration(f.Proof[len(f.Proof)-1].Return)))
		if g.Count++; g.Count > examplesMax {
			continue
		}
		var e Example
		for _, op := range f.Proof {
			e.Steps = append(e.Steps, Step{base.Add(time.Duration(op.Call)), base.Add(time.Duration(op.Return)), narrate.Who(op), narrate.What(op)})
		}
		e.Sentence = fmt.Sprintf("At %s %s.", e.Steps[len(e.Steps)-1].Return.Format(clockLayout), narrate.Sentence(f))
		g.Examples = append(g.Examples, e)
	}
	return groups
}

// String formats the group for a terminal.
func (g Explanation) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s (%d):\n", g.Class, g.Count)
	for _, e := range g.Examples {
		fmt.Fprintf(&text, "  %s\n", e.Sentence)
		for _, s := range e.Steps {
			fmt.Fprintf(&text, "      %s  %s: %s\n", s.Interval(), s.Who, s.What)
		}
	}
	return text.String()
}

// Interval formats the times of the step to the microsecond.
func (s Step) Interval() string {
	return s.Call.Format(clockLayout+"000") + " to " + s.Return.Format(clockLayout+"000")
}
