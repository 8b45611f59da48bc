package witness

import (
	"slices"
	"sort"

	"weir/linearizability/history"
)

// job is one message as one consumer sees it.
type job struct {
	consumer string
	seq      uint64
}

// findRedeliveries reports deliveries that show that a consumer forgot an ack or an earlier delivery.
func (s *search) findRedeliveries() {
	resets := map[string][]*Op{}
	for _, op := range s.ops {
		if op.Kind == history.ResetConsumer && op.Outcome != history.Rejected {
			resets[op.Consumer] = append(resets[op.Consumer], op)
		}
	}
	delivered, acked := map[job]*Op{}, map[job][2]*Op{}
	for _, op := range s.ops {
		if j := (job{op.Consumer, op.At}); op.Kind == history.Ack && op.Outcome == history.OK && delivered[j] != nil {
			acked[j] = [2]*Op{delivered[j], op}
		}
		if op.Kind != history.Deliver {
			continue
		}
		resetSince := func(earlier *Op) bool {
			return slices.ContainsFunc(resets[op.Consumer], func(r *Op) bool {
				return r.Return >= min(earlier.Call, op.Call) && r.Call <= op.Return
			})
		}
		j := job{op.Consumer, op.Seq}
		last := delivered[j]
		// For pull consumers, findMisdeliveries has a stricter rule.
		recounted := !s.Pull && last != nil && last.Attempt == op.Attempt && last.Return < op.Call
		if done, ok := acked[j]; ok && done[1].Return < op.Call && !resetSince(done[0]) {
			s.report(Redelivered, done[0], done[1], op)
		} else if recounted && !resetSince(last) {
			s.report(Recounted, last, op)
		}
		delivered[j] = op
	}
}

// findDropped reports messages of a work queue that count as done although no worker sent an ack for them, or before one did.
func (s *search) findDropped() {
	if !s.Drained {
		return
	}
	firstAck := map[uint64]*Op{}
	var floors []*Op // the infos that reported a higher ack floor than any before
	for _, op := range s.ops {
		if op.Kind == history.Ack && (firstAck[op.At] == nil || op.Call < firstAck[op.At].Call) {
			firstAck[op.At] = op
		}
		if op.Kind == history.ConsumerInfo && (len(floors) == 0 || op.At > floors[len(floors)-1].At) {
			floors = append(floors, op)
		}
	}
	for _, op := range s.ops {
		if !op.wrote() || s.removable(op, history.Never) {
			continue
		}
		ack, i := firstAck[op.Seq], sort.Search(len(floors), func(i int) bool { return floors[i].At >= op.Seq })
		if i < len(floors) && (ack == nil || floors[i].Return < ack.Call) {
			s.report(FloorAhead, op, floors[i])
		}
		if ack == nil {
			s.report(Dropped, op)
		}
	}
}
