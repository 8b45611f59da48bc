package testcluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
)

// ShownMax is how many lines of its timeline a failed test prints.
const ShownMax = 150

// The relevance of a line says how likely it is to explain a failure. Its neighbours share it, less 1 for each line of distance.
const (
	// likelyCause is the relevance of a fault, of a missing permission, and of the last line before the test failed.
	likelyCause = 3 * ShownMax / 2
	// unusual is that of an error, a redelivery, and an answer that is late or missing. Applications go wrong in the code for those.
	unusual = likelyCause - 5
)

// mostRelevant reports for each note whether it is among the ShownMax that are nearest to relevant ones. The cause of a failure often lies
// long before the check that notices it, so the last lines would not do.
func (l snapshot) mostRelevant() []bool {
	scores, order := make([]int, len(l.notes)), make([]int, len(l.notes))
	for i, n := range l.notes {
		scores[i], order[i] = n.relevance, i
		if i == len(l.notes)-1 {
			scores[i] = likelyCause + 10 // even many faults leave room for the end
		}
		if i > 0 {
			scores[i] = max(scores[i], scores[i-1]-1)
		}
	}
	for i := len(scores) - 2; i >= 0; i-- {
		scores[i] = max(scores[i], scores[i+1]-1)
	}

	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), b-a) })
	shown := make([]bool, len(l.notes))
	for _, i := range order[:min(len(order), ShownMax)] {
		shown[i] = true
	}
	return shown
}

// failureReport is the timeline of a failed test. It does its work only when it is printed, because rapid discards the logs of the hundreds
// of cases that fail while it shrinks, and each of them would leave a file.
type failureReport struct{ c *Cluster }

// String saves the whole timeline in a file, and returns the most relevant lines with the name of that file.
func (r failureReport) String() string {
	all := r.c.timeline.snapshot()
	shown := all.mostRelevant()
	text := all.format(func(i int) bool { return shown[i] })

	file, err := saveTemporary(r.c.Timeline())
	if err != nil {
		return fmt.Sprintf("%sthe whole timeline could not be saved: %v", text, err)
	}
	return fmt.Sprintf("%sthe whole timeline is in %s", text, file)
}

func saveTemporary(text string) (name string, err error) {
	file, err := os.CreateTemp("", "weirtest-timeline-*.txt")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(text)
	return file.Name(), errors.Join(err, file.Close())
}
