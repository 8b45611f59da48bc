package verdict

import (
	"weir/linearizability/history"
	"weir/sim/plan"
	"weir/sim/workload"
)

// views checks that a multi-key read is a consistent snapshot: no key has a message between the one returned for it and the newest one in
// the answer. Messages removed by clients are ignored.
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
		removed, missed := false, (*history.Record)(nil)
		for j := range o.History.Records {
			r := &o.History.Records[j]
			if r.Stream != s.Name || r.Outcome == history.Rejected {
				continue
			}
			removed = removed || r.Kind == history.Purge || r.Kind == history.DeleteMsg || r.Rollup
			if seq, ok := keys[r.Subject]; ok && r.Stored() && seq < r.Seq && r.Seq < newest {
				missed = r
			}
		}
		if removed || missed == nil || s.MaxMsgs != 0 || s.MaxBytes != 0 || s.MaxAgeMillis != 0 {
			continue
		}
		found = append(found, Finding{Class: "torn-view", At: v.Return, Detail: sprintf(
			"%s: an answer has message %d of %s and message %d of another key, with message %d of %s between them",
			s.Name, keys[missed.Subject], missed.Subject, newest, missed.Seq, missed.Subject)})
	}
	return found
}
