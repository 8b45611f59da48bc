//go:build unix

package torture

import (
	"fmt"
	"sync"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
)

// tally follows the operations of all clients while they work. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex
	counts Counts
	// newest is the highest sequence that any client has seen, by stream and subject. The subject "" stands for the whole stream.
	newest map[[2]string]uint64
}

// Counts are the numbers of operations.
type Counts struct {
	// OK, Refused and Unknown count reads and writes by their outcome, Deliveries and the rest what consumers did.
	OK, Refused, Unknown          uint64
	Deliveries, Acks, Unconfirmed uint64
	Nacked, Watched               uint64
}

// ended is called for each operation of each client.
func (r *run) ended(op *record.Op) {
	r.tally.add(op)
	if op.Stream == mainStream && op.Stored() {
		r.outages.success(op.Return)
	}
}

func (t *tally) add(op *record.Op) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts.add(op)

	if t.newest == nil {
		t.newest = map[[2]string]uint64{}
	}
	whole, own := [2]string{op.Stream, ""}, [2]string{op.Stream, op.Subject}
	t.newest[whole] = max(t.newest[whole], op.Seq)
	if !op.ExpectLast.Set { // Its refusal names a sequence of any subject.
		t.newest[own] = max(t.newest[own], op.Seq)
	}
}

func (c *Counts) add(op *record.Op) {
	switch {
	case op.Kind == history.ConsumerInfo:
	case op.Kind == history.Deliver:
		c.Deliveries++
	case op.Nak:
		c.Nacked++
		c.Unconfirmed++
	case op.Kind == history.Ack && op.Outcome == history.OK:
		c.Acks++
	case op.Kind == history.Ack:
		c.Unconfirmed++
	case op.Outcome == history.OK:
		c.OK++
	case op.Outcome == history.Rejected:
		c.Refused++
	default:
		c.Unknown++
	}
}

// last is the highest sequence that any client has seen in the stream, or on one of its subjects.
func (t *tally) last(stream, subject string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newest[[2]string{stream, subject}]
}

// counts returns the numbers so far.
func (r *run) counts() Counts {
	r.tally.mu.Lock()
	counts := r.tally.counts
	r.tally.mu.Unlock()

	for _, w := range r.log.Watches() {
		counts.Watched += uint64(len(w.Updates()))
	}
	return counts
}

// summary is one line about what has happened so far.
func (r *run) summary() string {
	c := r.counts()
	return fmt.Sprintf("operations %d ok, %d refused, %d unknown; delivered %d, acks confirmed %d, not %d; watched %d",
		c.OK, c.Refused, c.Unknown, c.Deliveries, c.Acks, c.Unconfirmed, c.Watched)
}
