package jsapi

import (
	"math"

	"weir/model/subject"
)

// ValidPattern reports whether a subject, which may contain wildcards, can be used in a configuration. The number of tokens is bounded
// because indexing and comparing a huge subject would stall the server.
func ValidPattern(pattern string) bool {
	return subject.Valid(pattern) && (len(pattern) < subject.TokensMax || subject.TokenCount(pattern) <= subject.TokensMax)
}

// patternStepsMin is the base budget for comparing patterns with each other. The budget grows with their total length.
const patternStepsMin = 1 << 16

// ListCheck validates the subjects of a stream or the filters of a consumer, and compares them with each other. A caller can do that in
// slices, before it passes the check to NormalizeWith.
type ListCheck struct {
	unindexed, unchecked []string
	all                  subject.Patterns
	// stepsMax is the budget of all.Steps. It suffices for tens of thousands of patterns, unless most differ only in their wildcards.
	stepsMax int
	// check examines one pattern. later are those after it.
	check   func(l *ListCheck, pattern string, later []string) *Error
	refused *Error
}

func newListCheck(list []string, check func(l *ListCheck, pattern string, later []string) *Error) *ListCheck {
	return &ListCheck{unindexed: list, unchecked: list, stepsMax: patternStepsMin, check: check}
}

// Step does about budget units of work (see subject.Cost), and reports whether the check is complete.
func (l *ListCheck) Step(budget int) (done bool) {
	for _, pattern := range subject.Take(&l.unindexed, &budget) {
		if l.stepsMax += len(pattern) + 1; ValidPattern(pattern) {
			l.all.Add(pattern)
		}
	}
	for budget > 0 && len(l.unchecked) > 0 && l.refused == nil {
		pattern, before := l.unchecked[0], l.all.Steps
		l.unchecked = l.unchecked[1:]
		l.refused = l.check(l, pattern, l.unchecked)
		budget -= max(subject.Cost(pattern), (l.all.Steps-before)/4)
	}
	return len(l.unchecked) == 0 || l.refused != nil
}

// result completes the check.
func (l *ListCheck) result() *Error {
	l.Step(math.MaxInt)
	return l.refused
}

// tooCostly reports whether the comparisons have exceeded their budget.
func (l *ListCheck) tooCostly() bool { return l.all.Steps > l.stepsMax }
