// Package pacing sizes the windows of transfers that share a link: forwarded publishes, and what mirrors and sources copy.
//
// A window that fills a long, fast link is a queue of minutes on a thin one, behind which all other traffic waits. So a window moves towards
// a target that depends only on the delay of its acknowledgements. Transfers of one kind on one link see the same delay, and get equal
// shares. The target falls with the cube of the delay: distance alone hardly limits it, while a queue does.
package pacing

import (
	"math"
	"sort"
	"time"
)

// Controller describes the windows of one kind of transfer. Sizes are bytes, below 2 GiB.
type Controller struct {
	Smallest, Largest int
	// A window settles at Size while its acknowledgements take Delay, which is at most four seconds.
	Size  int
	Delay time.Duration
}

// Next returns the size of a window after a round that was acknowledged with that delay: between half and four times the present one.
// filled says that the window has held the sender back; otherwise a short delay says nothing about a larger one.
func (c Controller) Next(size int, delay time.Duration, filled bool) int {
	// The next size is the one that would be its own target if the link were full, where the delay grows with the window. So it does not
	// overshoot. With carried bytes in a Delay, next = Size * (carried/next)^3.
	carried := min(int64(size)*int64(c.Delay)/int64(max(delay, 1)), math.MaxInt32)
	next := geometricMean(geometricMean(int64(c.Size), carried), carried)

	ceiling := int64(size)
	if filled {
		ceiling *= 4
	}
	return max(int(min(next, ceiling, int64(c.Largest))), size/2, c.Smallest)
}

// geometricMean rounds up.
func geometricMean(a, b int64) int64 {
	return int64(sort.Search(int(max(a, b)), func(n int) bool { return int64(n)*int64(n) >= a*b }))
}
