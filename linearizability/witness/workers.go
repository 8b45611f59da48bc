package witness

import (
	"cmp"
	"slices"
	"sort"

	"weir/linearizability/history"
)

// This file has the rules that need Stream.Pull. A push consumer may send one delivery to several subscribers, at any time.

// findMisdeliveries reports jobs that went to a worker while they belonged to another.
func (s *search) findMisdeliveries() {
	deliveries := s.succeeded(history.Deliver)
	slices.SortStableFunc(deliveries, func(a, b *Op) int { return cmp.Compare(a.Attempt, b.Attempt) })

	latest := map[job]*Op{}
	for _, op := range deliveries {
		j := job{op.Consumer, op.Seq}
		before := latest[j]
		latest[j] = op

		switch {
		case before == nil || before.Attempt == 0:
		case before.Attempt == op.Attempt:
			s.report(Recounted, before, op)
		case op.Return < before.Call:
			s.report(Recounted, op, before)
		case op.Return-before.Call < s.AckWaitNanos:
			// A delivery may be on its way for long, so the wait is only known to begin after the request for it.
			s.report(Early, before, op)
		}
	}
}

// findFallenFloors reports infos with a lower ack floor than a client had been told before.
func (s *search) findFallenFloors() {
	rises := map[string][]*Op{} // by consumer, the infos with a higher floor than any before
	for _, op := range s.succeeded(history.ConsumerInfo) {
		earlier := rises[op.Consumer]
		higher := sort.Search(len(earlier), func(i int) bool { return earlier[i].At > op.At })
		if higher == len(earlier) {
			rises[op.Consumer] = append(earlier, op)
		} else if earlier[higher].Return < op.Call {
			s.report(FloorFell, earlier[higher], op)
		}
	}
}

// findKept reports jobs that are in the read-back of a work queue although their ack was confirmed.
func (s *search) findKept() {
	if !s.Drained || s.Final == nil {
		return
	}

	confirmed := map[uint64]*Op{}
	for _, op := range s.succeeded(history.Ack) {
		confirmed[op.At] = op
	}
	for _, m := range s.Final.Messages {
		if ack := confirmed[m.Seq]; ack != nil {
			s.report(Kept, ack)
		}
	}
}

// succeeded returns the successful operations of a kind, by return time.
func (s *search) succeeded(kind history.Kind) (ops []*Op) {
	for _, op := range s.ops {
		if op.Kind == kind && op.Outcome == history.OK {
			ops = append(ops, op)
		}
	}
	return ops
}
