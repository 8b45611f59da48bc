// Package timers keeps all deadlines of a server in one heap, so that simultaneous timers fire in a deterministic order.
//
// Timers cannot be cancelled. An owner recognizes an obsolete timer when it fires and ignores it.
package timers

import "weir/model/heap"

// Timers are the deadlines of one server. The zero value is ready to use.
type Timers struct {
	heap heap.Heap[Timer]
}

// Timer is one deadline of one owner.
type Timer struct {
	At    int64 // monotone nanoseconds
	Kind  Kind
	Owner uint64 // the group, for the kinds that belong to one
}

//go:generate go tool stringer -type=Kind -output=enum_string.go

// Kind says what a deadline is for. Of deadlines at one time the lower kind comes first.
type Kind uint8

// The kinds of deadlines.
const (
	GroupDeadline Kind = iota // a deadline of a state machine, or a message schedule
	AppendRetry               // retry appends after a full disk
	SpaceProbe                // check whether disk space is still low
	Rest                      // checkpoint and evict idle groups
	Lazy                      // propose a group's lazy acks
	Unreadable                // retry failed message reads
	Tick                      // Raft
	Scrub                     // verify the next block
	Ask                       // retry queries and relayed messages
	Commits                   // send delayed commit notifications
	Gather                    // end a group commit delay
	Slice                     // the next slice of long work
	Batches                   // expire idle atomic batches
	Archives                  // backups and restores
	Statistics                // broadcast STATSZ
)

// Before orders by time and breaks ties deterministically.
func (t Timer) Before(o Timer) bool {
	if t.At != o.At {
		return t.At < o.At
	}
	if t.Kind != o.Kind {
		return t.Kind < o.Kind
	}
	return t.Owner < o.Owner
}

// Set adds a deadline. owner is 0 for kinds that belong to no group.
func (t *Timers) Set(at int64, kind Kind, owner uint64) {
	t.heap.Push(Timer{At: at, Kind: kind, Owner: owner})
}

// Next is the earliest deadline; 0 when there is none.
func (t *Timers) Next() int64 {
	if t.heap.Len() == 0 {
		return 0
	}
	return t.heap.Top().At
}

// Len is the number of deadlines.
func (t *Timers) Len() int { return t.heap.Len() }

// Pop removes and returns the earliest deadline that is not after now.
func (t *Timers) Pop(now int64) (Timer, bool) {
	if t.heap.Len() == 0 || t.heap.Top().At > now {
		return Timer{}, false
	}
	return t.heap.Pop(), true
}

// Earliest returns the earliest of some times, of which 0 means never.
func Earliest(times ...int64) (first int64) {
	for _, at := range times {
		if at != 0 && (first == 0 || at < first) {
			first = at
		}
	}
	return first
}
