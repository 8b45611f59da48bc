// Package mutant holds the switches of the random one-line bugs with which `make mutants` measures the simulator.
//
// No ordinary build imports the package. The command cmd/internal/mutants wraps a call of one of these functions around each chosen piece
// of the server's source, so that one build serves for all mutants. While a mutant is off, its code does what it did before, and the call
// only counts. Nothing here is locked: a simulation runs on one goroutine, and for tests, which run several, nothing is counted.
package mutant

import (
	"cmp"
	"unsafe"
)

// Count says how often a run has met one mutant.
type Count struct {
	// Reached counts the executions of the mutant's code. Differed counts those in which the mutant does something else than the original.
	Reached, Differed uint64
}

// Outcome is what a process reports about its run.
type Outcome struct {
	// Class is the class of the run's first finding, and is empty if the run has passed. Detail describes the finding.
	Class, Detail string
	// Counts has an element for each mutant. It is nil if the run did not come to its end.
	Counts []Count
}

// TooSlow is the class of a run that made progress, but has used up its processor time. No checker has objected to such a run.
const TooSlow = "too-slow"

var (
	active  []bool
	counts  []Count
	differs func(id int)
)

// Begin prepares a run of a build with so many mutants, and switches the listed ones on. Before that, all mutants are off.
func Begin(total int, on []int) {
	Watch(total, on, func(id int) { counts[id].Differed++ })
	counts = make([]Count, total)
}

// Watch is Begin for a process with several goroutines. Instead of counting, the goroutine that meets a mutant calls report whenever the
// mutant does, or would do, something else than the original.
func Watch(total int, on []int, report func(id int)) {
	active, counts, differs = make([]bool, total), nil, report
	for _, id := range on {
		active[id] = true
	}
}

// Counts returns what has been counted since Begin, by the number of the mutant.
func Counts() []Count { return counts }

// On counts an execution of a mutant's code, and reports whether the mutant is switched on.
func On(id int) bool {
	// The initializers of packages run before Begin.
	if id >= len(active) {
		return false
	}
	if counts != nil {
		counts[id].Reached++
	}
	return active[id]
}

func noteDifference(id int, different bool) {
	if different && id < len(active) {
		differs(id)
	}
}

// Skips is On for a statement that always has an effect.
func Skips(id int) bool {
	noteDifference(id, true)
	return On(id)
}

// Negate returns the value of a condition, or its opposite if the mutant is on.
func Negate(id int, value bool) bool { return value != Skips(id) }

// Evaluated returns the value of a condition that the mutant would replace by the constant forced.
func Evaluated(id int, forced, value bool) bool {
	noteDifference(id, value != forced)
	return value
}

// Assigned notes whether an assignment that the mutant would skip has changed its variable. It compares bytes, because not every type has ==.
func Assigned[T any](id int, before, after T) {
	noteDifference(id, bytesOf(&before) != bytesOf(&after))
}

func bytesOf[T any](v *T) string { return unsafe.String((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }

// atBoundary returns the result of a comparison, or its opposite if the mutant is on and the operands are equal.
func atBoundary(id int, equal, result bool) bool {
	noteDifference(id, equal)
	flips := On(id) && equal
	return result != flips
}

// Less is a < b, or a <= b if the mutant is on.
func Less[T cmp.Ordered](id int, a, b T) bool { return atBoundary(id, a == b, a < b) }

// AtMost is a <= b, or a < b if the mutant is on.
func AtMost[T cmp.Ordered](id int, a, b T) bool { return atBoundary(id, a == b, a <= b) }

// Greater is a > b, or a >= b if the mutant is on.
func Greater[T cmp.Ordered](id int, a, b T) bool { return atBoundary(id, a == b, a > b) }

// AtLeast is a >= b, or a > b if the mutant is on.
func AtLeast[T cmp.Ordered](id int, a, b T) bool { return atBoundary(id, a == b, a >= b) }
