package livecheck

import (
	"fmt"
	"io"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// Report is the result of a check.
type Report struct {
	// OK, Refused and Unknown count operations by their outcome.
	OK, Refused, Unknown int
	// Violations is empty if nothing is wrong.
	Violations []Explanation
	// Faults has a line for each fault that was injected.
	Faults []string
	// Incomplete says that a part of the check could not be carried out. Notes name it, and other limits of the verdict.
	Incomplete bool
	Notes      []string
}

// String formats the report for a terminal.
func (r *Report) String() string {
	var text strings.Builder
	for _, group := range r.Violations {
		fmt.Fprintln(&text, group)
	}
	return text.String() + r.summary() + "\n"
}

// WriteHTML writes the report as a self-contained page with a picture of each violation.
func (r *Report) WriteHTML(w io.Writer) error {
	return writePage(w, r.summary(), r.Violations, r.Faults)
}

func (r *Report) summary() string {
	lines := []string{fmt.Sprintf("%d operations succeeded, %d were refused and %d had no answer, under %d faults.",
		r.OK, r.Refused, r.Unknown, len(r.Faults))}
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

// count counts the operations and returns them by stream.
func (r *Report) count(ops []*witness.Op) map[string][]*witness.Op {
	streams := map[string][]*witness.Op{}
	for _, op := range ops {
		streams[op.Stream] = append(streams[op.Stream], op)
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
	return streams
}
