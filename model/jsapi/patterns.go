package jsapi

import (
	"slices"

	"weir/model/subject"
)

// ValidPattern reports whether a subject, which may contain wildcards, can be used in a configuration. The number of tokens is bounded
// because indexing and comparing a huge subject would stall the server.
func ValidPattern(pattern string) bool {
	return subject.Valid(pattern) && subject.TokenCount(pattern) <= subject.TokensMax
}

// patternStepsMin is the base budget for comparing patterns with each other. The budget grows with their total length.
const patternStepsMin = 1 << 16

// comparePatterns indexes the valid patterns of a list for overlap checks, and returns the budget of subject.Patterns.Steps for these
// checks. The budget suffices for tens of thousands of patterns, unless most differ only in their wildcards.
func comparePatterns(list []string) (all *subject.Patterns, steps int) {
	steps = patternStepsMin
	for _, pattern := range list {
		steps += len(pattern) + 1
	}
	invalid := func(pattern string) bool { return !ValidPattern(pattern) }
	return subject.NewPatterns(slices.DeleteFunc(slices.Clone(list), invalid)), steps
}
