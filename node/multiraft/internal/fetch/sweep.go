package fetch

import (
	"cmp"
	"slices"

	"weir/node/event"
)

// Consumers that replay different subjects of one stream each ask for scattered messages, but together they ask for neighbours. So the
// reads that allow any order are served in sweeps: the queued reads are sorted by sequence, which lets one turn serve many consumers. Reads
// that arrive meanwhile wait for the next sweep, so that no read starves.

const (
	// A sweep takes queued reads until it has reached sweepReads or sweepBytes. This bounds how much can overtake a read.
	sweepReads = 8192
	sweepBytes = 32 << 20
	// joinedBytesMax bounds sweep.joinedBytes. Sorting makes turns long, and gets wait behind those turns in the device.
	joinedBytesMax = 1 << 20
)

// sweep is the progress of a line through its sorted reads.
type sweep struct {
	left      int  // reads at the front of line.queued that belong to the sweep
	reordered bool // its reads did not arrive in the order of their sequences
	// joinedBytes is the size of the reordered turns that the disk is working on. The first message of a turn does not count, so that
	// large messages are still read side by side.
	joinedBytes int
}

// beginSweep sorts the reads at the front of the line, unless they must keep their order or a sweep is under way.
func (l *line) beginSweep() {
	if !l.anyOrder || l.sweep.left > 0 {
		return
	}
	count := 0
	for bytes := 0; count < min(len(l.queued), sweepReads) && bytes < sweepBytes; count++ {
		bytes += l.queued[count].bytes
	}

	reads := l.queued[:count]
	l.sweep.left = count
	l.sweep.reordered = !slices.IsSortedFunc(reads, bySequence)
	if l.sweep.reordered {
		sortIntoPasses(reads)
	}
}

// sortIntoPasses sorts reads by sequence, except that the second read of a message goes into a second pass, and so on. One call of the
// disk cannot serve a message twice, so consumers of the same messages would otherwise cut each other's turns short.
func sortIntoPasses(reads []read) {
	for i := range reads {
		reads[i].rank = i // the order of arrival
	}
	slices.SortFunc(reads, func(a, b read) int { return cmp.Or(bySequence(a, b), byRank(a, b)) })

	for i := range reads {
		pass := 0
		if i > 0 && reads[i].seq == reads[i-1].seq {
			pass = reads[i-1].rank + 1
		}
		reads[i].rank = pass
	}
	slices.SortFunc(reads, func(a, b read) int { return cmp.Or(byRank(a, b), bySequence(a, b)) })
}

func bySequence(a, b read) int { return cmp.Compare(a.seq, b.seq) }
func byRank(a, b read) int     { return cmp.Compare(a.rank, b.rank) }

// countJoined adds a turn that has just started to the line's joinedBytes.
func (q *Queue) countJoined(l *line, turn []event.Op) {
	if !l.sweep.reordered || len(turn) < 2 {
		return
	}
	first := q.inFlight[turn[0].Ticket]
	for i := 1; i < len(turn); i++ {
		r := q.inFlight[turn[i].Ticket]
		first.joinedBytes += r.bytes + r.gapBytes
	}
	q.inFlight[turn[0].Ticket] = first
	l.sweep.joinedBytes += first.joinedBytes
}
