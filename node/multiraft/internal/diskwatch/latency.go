package diskwatch

import (
	"slices"
	"time"

	"weir/node/event"
	"weir/transport/peerwire"
)

const (
	// A disk is clearly slower than another if its appends take at least slowLatency, and slowFactor times as long.
	slowLatency = 100 * time.Millisecond
	slowFactor  = 4

	// samplesKept is the number of samples of which the latency is the median, so that a hiccup does not change it.
	samplesKept = 5
	// Confirmations is how many samples must find this disk clearly slower than another. If both have become slow at once, the other
	// server has said so by then.
	Confirmations = 3

	// An idle disk has few samples or none, and so seems fast. When another server says that its disk is slow, samples older than
	// sampleLifetime are renewed. That takes up to RecheckTime.
	sampleLifetime = time.Minute
	// RecheckTime is how long a disk must have seemed slower than others before the operator is told. By then their servers have measured.
	RecheckTime = 8 * time.Second
)

// latency estimates how long appends take, from one sample for each interval in which there were any.
type latency struct {
	// micros and squares sum up the appends since the last sample. Their quotient weights each append by its duration, as does a publisher
	// who arrives at a random time. A plain mean would hide a few long syncs behind many short ones.
	micros, squares int64
	appended        bool

	samples   [samplesKept]time.Duration // newest first
	takenAt   [samplesKept]int64         // the monotonic time of each sample, or 0
	median    time.Duration
	announced time.Duration // follows median in steps
}

func (l *latency) add(took time.Duration) {
	micros := min(took, time.Minute).Microseconds() // bounded, so that the squares do not overflow
	l.micros += micros
	l.squares += micros * micros
	l.appended = true
}

// sample ends an interval, and reports whether it says anything. waiting is the age of the append under way.
func (l *latency) sample(now int64, waiting time.Duration) bool {
	if !l.appended && waiting < slowLatency {
		return false
	}

	newest := waiting
	if l.micros > 0 {
		newest = max(newest, time.Duration(l.squares/l.micros)*time.Microsecond)
	}
	l.micros, l.squares, l.appended = 0, 0, false
	copy(l.samples[1:], l.samples[:])
	copy(l.takenAt[1:], l.takenAt[:])
	l.samples[0], l.takenAt[0] = newest, now

	sorted := l.samples
	slices.Sort(sorted[:])
	l.median = sorted[samplesKept/2]

	if l.median < slowLatency/slowFactor {
		l.announced = 0
	} else if (l.median - l.announced).Abs() > l.announced/4 {
		l.announced = l.median
	}
	return true
}

// reset replaces all samples, so that it takes several new ones to change the latency.
func (l *latency) reset(to time.Duration) {
	*l = latency{median: to, announced: to}
	for i := range l.samples {
		l.samples[i] = to
	}
}

// outdated reports whether any sample is missing or old.
func (l *latency) outdated(now int64) bool {
	oldest := l.takenAt[samplesKept-1]
	return oldest == 0 || now-oldest > int64(sampleLifetime)
}

func clearlySlower(own time.Duration, other peerwire.Disk) bool {
	return own >= slowLatency && own/slowFactor >= other.Latency
}

// Confirm compares the newest sample with another server's disk. It returns the new count of Confirmations, given the previous one.
func (w *Watch) Confirm(other peerwire.Disk, count int) int {
	switch {
	case !clearlySlower(w.latency.median, other):
		return 0
	case clearlySlower(w.latency.samples[0], other):
		return min(count+1, Confirmations)
	}
	return max(count-1, 0)
}

// NeedsSample reports whether the log is idle, although only further appends can show whether this disk is, or is still, slower than another,
// or whether it is as fast as a slow server takes it to be.
func (w *Watch) NeedsSample(other peerwire.Disk) bool {
	log := &w.queues[event.LogQueue]
	idle := log.pending == 0 && w.step.Mono-log.since >= int64(interval)
	suspected := clearlySlower(w.latency.samples[0], other) || Lags(w.State(), other)
	unproven := clearlySlower(other.Latency, w.State()) && w.latency.outdated(w.step.Mono)
	return idle && (suspected || unproven)
}

// Lags reports whether a disk is so much slower than another that its server should not be given that one's leaderships. It takes half the
// difference at which they would be given back.
func Lags(disk, other peerwire.Disk) bool {
	return disk.Latency >= slowLatency/2 && disk.Latency/(slowFactor/2) >= other.Latency
}
