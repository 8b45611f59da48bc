package step

import "weir/model/heap"

// This file keeps the timers of the groups, JetStream and the engine in one heap, so that simultaneous ones fire in a deterministic order.
// The broker, consumers and mirrors have heaps of their own.
//
// Timers cannot be cancelled. An owner recognizes an obsolete timer when it fires and ignores it.

// Timers are the deadlines of one server. The zero value is ready to use.
type Timers struct {
	heap heap.Heap[Timer]
}

// Timer is one deadline of one owner.
type Timer struct {
	At    int64 // monotone nanoseconds
	Kind  TimerKind
	Owner uint64 // the group, for the kinds that belong to one
}

//go:generate go tool stringer -type=TimerKind,Phase -trimprefix=Timer -output=enum_string.go

// TimerKind says what a deadline is for. Of deadlines at one time the lower kind comes first.
type TimerKind uint8

// The kinds of deadlines.
const (
	TimerGroupDeadline TimerKind = iota // a deadline of a state machine, or a message schedule
	TimerAppendRetry                    // retry appends after a full disk
	TimerSpaceProbe                     // check whether disk space is still low
	TimerDropRetry                      // retry the removal of a group's files
	TimerRest                           // checkpoint and evict idle groups
	TimerLazy                           // propose a group's lazy acks
	TimerUnreadable                     // retry failed message reads
	TimerTick                           // Raft
	TimerScrub                          // verify the next block
	TimerAsk                            // retry queries and relayed messages
	TimerCommits                        // send delayed commit notifications
	TimerGather                         // end a group commit delay
	TimerSlice                          // the next slice of long work
	TimerBatches                        // expire idle atomic batches
	TimerArchives                       // backups and restores
	TimerStatistics                     // broadcast STATSZ
	TimerRaiseRetry                     // propose a group's version again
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
func (t *Timers) Set(at int64, kind TimerKind, owner uint64) {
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
