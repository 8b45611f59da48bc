package witness

import (
	"slices"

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
		if done, ok := acked[j]; ok && done[1].Return < op.Call && !resetSince(done[0]) {
			s.report(Redelivered, done[0], done[1], op)
		} else if last := delivered[j]; last != nil && last.Attempt == op.Attempt && last.Return < op.Call && !resetSince(last) {
			s.report(Recounted, last, op)
		}
		delivered[j] = op
	}
}

// findDropped reports messages that left a work queue although no worker sent an ack for them.
func (s *search) findDropped() {
	if !s.Drained {
		return
	}
	acked := map[uint64]bool{}
	for _, op := range s.ops {
		if op.Kind == history.Ack {
			acked[op.At] = true
		}
	}
	for _, op := range s.ops {
		if op.wrote() && !acked[op.Seq] && !s.removable(op, history.Never) {
			s.report(Dropped, op)
		}
	}
}
