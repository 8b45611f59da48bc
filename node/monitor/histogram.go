package monitor

// HistogramBounds are the upper bounds of the buckets of a Histogram, in nanoseconds.
var HistogramBounds = [...]int64{
	100e3, 250e3, 500e3, 1e6, 2_500e3, 5e6, 10e6, 25e6, 50e6, 100e6, 250e6, 500e6, 1e9, 2_500e6, 10e9,
}

// Histogram is a histogram of durations. Its zero value is empty.
type Histogram struct {
	// Counts holds the observations per bucket, not cumulated. The last bucket is unbounded.
	Counts [len(HistogramBounds) + 1]uint64
	// SumNanos is the sum of all observations.
	SumNanos int64
}

// Add records one duration.
func (t *Histogram) Add(nanos int64) {
	class := 0
	for class < len(HistogramBounds) && nanos > HistogramBounds[class] {
		class++
	}
	t.Counts[class]++
	t.SumNanos += nanos
}

// Queue describes an internal queue.
type Queue struct {
	// Name is unique among the queues of a server.
	Name string
	// Pending entries wait, InProgress ones have been taken out and are not done.
	Pending, InProgress int
}
