// Package deadline does arithmetic on deadlines. A deadline is a time in Unix nanoseconds; 0 means that there is none.
package deadline

import "math"

// Never is later than every other deadline.
const Never = math.MaxInt64

// After returns start plus a non-negative duration in nanoseconds. It returns Never instead of overflowing.
func After(start, nanos int64) int64 {
	if sum := start + nanos; sum >= start {
		return sum
	}
	return Never
}

// Earliest returns the earlier of two deadlines, ignoring one that is 0.
func Earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Step is a correction of the clock by which deadlines were computed. It never shortens a wait.
type Step struct {
	// By is how far the clock moves, in nanoseconds; negative if it is set back.
	By int64
	// Latest is the corrected time of the last event before the step.
	Latest int64
}

// Time returns the corrected time of an event before the step. Nobody knows since when a clock was ahead, so a step back changes only the
// times that cannot be right, and as little as possible.
func (s Step) Time(event int64) int64 {
	if s.By > 0 {
		return After(event, s.By)
	}
	return min(event, s.Latest)
}

// Deadline returns the corrected end of a wait that began at start.
func (s Step) Deadline(start, end int64) int64 {
	switch {
	case end == 0 || end == Never:
		return end
	case s.By > 0:
		return After(end, s.By)
	}
	return max(end-(start-s.Time(start)), 1)
}
