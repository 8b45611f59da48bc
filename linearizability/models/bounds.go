package models

// An exact model would take quadratic time, or too many states, for a few kinds of answers. Beyond a bound, the model accepts such answers
// unseen. It notes that it has done so, because an order that a search finds then proves less.

// Bounds says which of its bounds have made the model accept an answer without checking it.
type Bounds struct {
	// Totals stands for the total of a counter that could have had too many values.
	Totals bool
	// Limits stands for a limit of a stream that too many due messages have exceeded.
	Limits bool
	// Pending stands for a watch's number of pending messages, where there were too many messages to count.
	Pending bool
}

// tally is what all states that stem from one NewState share.
type tally struct {
	Work
	reached Bounds
	// totalsDropped says that a counter has had more than totalsTracked possible totals. That matters only if an answer then reports one.
	totalsDropped bool
}

// BoundsReached returns the bounds that any of the states that stem from the same NewState has reached.
func (s *State) BoundsReached() Bounds { return s.work.reached }
