package check

import (
	"fmt"
	"strings"
	"time"

	"weir/cmd/internal/servertest/judge"
	"weir/linearizability/history"
)

// Report is the result of a check.
type Report struct {
	// OK, Refused and Unknown count operations by their outcome.
	OK, Refused, Unknown int
	// Violations is empty if nothing is wrong.
	Violations []judge.Explanation
	// Faults are those that were injected, in order.
	Faults []Injected
	// Servers are those that were checked.
	Servers []Checked
	// Began and Ended enclose the load and the faults.
	Began, Ended time.Time
	// Checker names this program and Command its command line, without secrets. They are for the caller to set.
	Checker, Command string
	// Incomplete says that a part of the check could not be carried out. Notes name it, and other limits of the verdict.
	Incomplete bool
	Notes      []string
}

// Injected is one fault.
type Injected struct {
	Name, Server string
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
	faults := fmt.Sprintf("%d faults", len(r.Faults))
	if len(r.Faults) == 1 {
		faults = "1 fault"
	}
	lines := []string{fmt.Sprintf("%d operations succeeded, %d were refused and %d had no answer, under %s.", r.OK, r.Refused, r.Unknown, faults)}
	lines = append(lines, r.Notes...)
	var classes []string
	for _, group := range r.Violations {
		classes = append(classes, fmt.Sprintf("%s (%d)", group.Class, group.Count))
	}
	if len(classes) > 0 {
		lines = append(lines, "Violations: "+strings.Join(classes, ", ")+".")
	} else if !r.Incomplete {
		lines = append(lines, "No violation was found.")
	}
	return strings.Join(lines, "\n")
}

// decide judges the evidence, and counts its operations.
func (r *Report) decide(evidence judge.Evidence) {
	r.Violations = judge.Decide(evidence).Explain()

	for _, op := range evidence.Log.Ops() {
		switch op.Outcome {
		case history.OK:
			r.OK++
		case history.Rejected:
			r.Refused++
		default:
			r.Unknown++
		}
	}
	if r.OK == 0 {
		r.Incomplete, r.Notes = true, append(r.Notes, "There is nothing to judge: no JetStream operation succeeded.")
	}
}
