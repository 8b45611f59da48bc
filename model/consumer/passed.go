package consumer

import "sort"

// Passed is what an outlet tells a new leader about the deliveries of one consumer.
type Passed struct {
	// Last is the last delivery that the outlet has passed on. If Last.Stream is 0, Last.Consumer is only an upper bound.
	Last Position
	// Ranges are its latest deliveries, in ascending order of both sequences. Any number of the oldest may be missing.
	Ranges []Range
}

// Range is a series of deliveries with consecutive consumer sequences and ascending stream sequences. Its bounds are inclusive.
type Range struct {
	FirstConsumer, LastConsumer uint64
	FirstStream, LastStream     uint64
}

// RangeAround returns the range whose stream sequences enclose seq.
func (p Passed) RangeAround(seq uint64) (r Range, found bool) {
	i := sort.Search(len(p.Ranges), func(i int) bool { return p.Ranges[i].LastStream >= seq })
	if i == len(p.Ranges) || p.Ranges[i].FirstStream > seq {
		return Range{}, false
	}
	return p.Ranges[i], true
}
