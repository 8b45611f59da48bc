package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/cmd/internal/servertest/judge"
	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/historyfile"
)

// Report is the result of a check.
type Report struct {
	// OK, Refused and Unknown count operations by their outcome.
	OK, Refused, Unknown int
	// Violations is empty if nothing is wrong. The most harmful class comes first.
	Violations []judge.Explanation
	// Histories says for each stream whether it is linearizable.
	Histories []check.Result
	// File is where the histories were read from, or "" if servers were checked.
	File string
	// Faults are those that were injected, in order.
	Faults []Injected
	// Servers are those that were checked.
	Servers []Checked
	// Began and Ended enclose the load and the faults.
	Began, Ended time.Time
	// Checker names this program and Command its command line, without secrets. They are for the caller to set.
	Checker, Command string
	// Notes say more about what was asked for. They never change the verdict.
	Notes []string

	// gaps has a clause for each thing that was asked for, and was not tested or not decided.
	gaps    []string
	verdict *judge.Verdict
}

// LeaveOpen makes the check incomplete. The text continues the words "Not checked:", and ends with what to change.
func (r *Report) LeaveOpen(format string, args ...any) {
	r.gaps = append(r.gaps, fmt.Sprintf(format, args...))
}

// Incomplete reports whether something that was asked for was not tested, or not decided.
func (r *Report) Incomplete() bool { return len(r.gaps) > 0 }

// Injected is one fault.
type Injected struct {
	Name, Server string
	// Label, if set, replaces Name on the timeline.
	Label        string
	Began, Ended time.Time
}

// String formats the report for a terminal.
func (r *Report) String() string {
	var text strings.Builder
	for _, group := range r.Violations {
		fmt.Fprintln(&text, group)
	}
	return text.String() + r.summary() + "\n"
}

func (r *Report) summary() string {
	faults := fmt.Sprintf(", under %d faults", len(r.Faults))
	if len(r.Faults) == 1 {
		faults = ", under 1 fault"
	} else if r.File != "" {
		faults = ""
	}
	lines := []string{fmt.Sprintf("%d operations succeeded, %d were refused and %d had no answer%s.", r.OK, r.Refused, r.Unknown, faults)}
	for _, h := range r.Histories {
		lines = append(lines, fmt.Sprintf("Stream %s: %v.", h.Stream, h))
		for _, clause := range h.Remarks {
			lines = append(lines, "  Not asked for: "+clause+".")
		}
	}
	lines = append(lines, r.Notes...)
	for _, clause := range r.gaps {
		// An error in a clause may have several lines.
		lines = append(lines, "Not checked: "+strings.ReplaceAll(clause, "\n", ": ")+".")
	}
	if len(r.Violations) > 0 {
		lines = append(lines, r.listViolations())
	} else if !r.Incomplete() {
		lines = append(lines, "No violation was found.")
	}
	return strings.Join(lines, "\n")
}

// listViolations returns the line that scripts read. It has the classes in the order of their names.
func (r *Report) listViolations() string {
	byName := func(a, b judge.Explanation) int { return strings.Compare(a.Class, b.Class) }
	var classes []string
	for _, group := range slices.SortedFunc(slices.Values(r.Violations), byName) {
		classes = append(classes, fmt.Sprintf("%s (%d)", group.Class, group.Count))
	}
	return "Violations: " + strings.Join(classes, ", ") + "."
}

// RequireSearches makes the check incomplete even if a history was not searched because it is partial.
func (r *Report) RequireSearches() {
	if r.Incomplete() || len(r.verdict.Undecided()) == 0 {
		return
	}
	advice := "record all writes, or leave that flag out"
	unsearchable := func(h check.Result) bool {
		return h.Verdict == check.Undecided && h.Reason != historyfile.MayLackWrites
	}
	if i := slices.IndexFunc(r.Histories, unsearchable); i >= 0 {
		advice = "leave that flag out, because stream " + r.Histories[i].Stream + " would not be searched even with all of its writes"
	}
	r.LeaveOpen("whether the partial histories are linearizable, as --fail-undecided demands; %s", advice)
}

// decide judges the evidence, and counts its operations.
func (r *Report) decide(evidence judge.Evidence) {
	for _, op := range evidence.Log.Ops() {
		r.count(op.Outcome)
	}
	for _, w := range evidence.Log.Watches() {
		r.OK += len(w.Updates())
	}
	evidence.Pictures = true
	r.conclude(judge.Decide(evidence))
}

func (r *Report) count(outcome history.Outcome) {
	switch outcome {
	case history.OK:
		r.OK++
	case history.Rejected:
		r.Refused++
	default:
		r.Unknown++
	}
}

// conclude takes the verdict over, after the operations have been counted.
func (r *Report) conclude(v *judge.Verdict) {
	r.verdict, r.Violations, r.Histories = v, v.Explain(), v.Histories
	r.gaps = append(r.gaps, v.Gaps()...)
	if r.OK == 0 {
		// A history in which nothing happened is linearizable, but to say so would read like a pass.
		r.Histories = slices.DeleteFunc(slices.Clone(r.Histories), func(h check.Result) bool { return h.Verdict == check.Linearizable })
		r.LeaveOpen("anything, because no JetStream operation succeeded; record clients that work")
	}
}
