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
