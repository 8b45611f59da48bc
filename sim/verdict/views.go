package verdict

import (
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// views checks that a multi-key read is a consistent snapshot: no key has a message between the one returned for it and the newest one in
// the answer. Messages that may have been removed by then are ignored.
func views(p *plan.Plan, o *workload.Observations) []Finding {
	var found []Finding
	for i := range o.Views {
		v := &o.Views[i]
		s := &p.Streams[v.Stream]
		newest := uint64(0)
		keys := make(map[string]uint64, len(v.Seqs))
		for key, seq := range v.Seqs {
			newest = max(newest, seq)
			keys[s.Subject(key)] = seq
		}
		removals, missed := removalsOf(p, o, v.Stream), (*history.Record)(nil)
		for _, r := range removals.publishes {
			seq, ok := keys[r.Subject]
			if between := ok && r.Stored() && seq < r.Seq && r.Seq < newest; between && !removals.mayLeaveNoSuccessor(r, v.Return) {
				missed = r
			}
		}
		if missed == nil {
			continue
		}
		found = append(found, Finding{Class: "torn-view", At: v.Return, Detail: sprintf(
			"%s: an answer has message %d of %s and message %d of another key, with message %d of %s between them",
			s.Name, keys[missed.Subject], missed.Subject, newest, missed.Seq, missed.Subject)})
	}
	return found
}

// mayLeaveNoSuccessor reports whether a message can be gone by a time without a later one of its subject in its place. The limit for each
// subject alone does not do that, but the message that has replaced it may have been deleted.
func (rs *removals) mayLeaveNoSuccessor(message *history.Record, by int64) bool {
	unlimited := *rs
	unlimited.spec.MaxMsgsPerSubject = 0
	if unlimited.mayBeGone(message.Seq, message.Subject, by) {
		return true
	}

	deletesSuccessor := func(r *history.Record) bool {
		deleted := rs.written[r.At]
		return r.Kind == history.DeleteMsg && r.Call <= by && r.At > message.Seq && (deleted == nil || deleted.Subject == message.Subject)
	}
	return rs.mayBeGone(message.Seq, message.Subject, by) && slices.ContainsFunc(rs.requests, deletesSuccessor)
}
