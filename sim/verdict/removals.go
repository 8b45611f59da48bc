package verdict

import (
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// messageOverhead is more than a message counts against max_bytes beside its padding: the record, the subject, the headers and the value.
const messageOverhead = 220

// removals tells which messages of a stream its limits and the requests of clients can have removed, and from when on.
type removals struct {
	spec   plan.Stream
	clocks plan.Clocks
	// requests are the purges, deletions and rollups, and publishes all that may have stored a message.
	requests, publishes []*history.Record
	// written has the acknowledged publishes by sequence, and stored the sequences that the read-back has found.
	written map[uint64]*history.Record
	stored  map[uint64]bool
	// largest bounds the bytes of one message.
	largest int
}

func removalsOf(p *plan.Plan, o *workload.Observations, stream int) *removals {
	rs := &removals{spec: p.Streams[stream], clocks: plan.ClocksOf(p), written: map[uint64]*history.Record{}, stored: map[uint64]bool{}}
	for i := range o.History.Records {
		r := &o.History.Records[i]
		if r.Stream != rs.spec.Name || r.Outcome == history.Rejected {
			continue
		}
		if r.Kind == history.Purge || r.Kind == history.DeleteMsg || r.Rollup {
			rs.requests = append(rs.requests, r)
		}
		if r.Kind == history.Publish && !r.Duplicate {
			rs.publishes = append(rs.publishes, r)
		}
		if r.Stored() {
			rs.written[r.Seq] = r
		}
	}

	if final := o.Finals[stream]; final != nil {
		for i := range final.Messages {
			rs.stored[final.Messages[i].Seq] = true
		}
	}
	for i := range p.Ops {
		if op := &p.Ops[i]; op.Kind == plan.OpPub && op.Stream == stream {
			rs.largest = max(rs.largest, op.N)
		}
	}
	rs.largest += messageOverhead
	return rs
}

// mayBeGone reports whether the message with a sequence and a subject can have been removed by a time.
func (rs *removals) mayBeGone(seq uint64, subject string, by int64) bool {
	return !rs.stored[seq] && rs.explain(seq, subject, by)
}

// explain is mayBeGone without regard to what the read-back has found.
func (rs *removals) explain(seq uint64, subject string, by int64) bool {
	sentAt, storedBy := int64(0), by
	if w := rs.written[seq]; w != nil {
		sentAt, storedBy = w.Call, w.Return
	}
	mayFollow := func(r *history.Record) bool { return r.Call <= by && (!r.Stored() || r.Seq > seq) }

	requested := slices.ContainsFunc(rs.requests, func(r *history.Record) bool {
		switch {
		case r.Call > by || r.Return < sentAt:
			return false
		case r.Kind == history.DeleteMsg:
			return r.At == seq
		case r.Kind == history.Purge:
			return (r.At == 0 || seq < r.At) && (r.Subject == "" || models.Covers(r.Subject, subject))
		}
		return r.Subject == subject && mayFollow(r)
	})

	later, laterOnSubject := 0, 0
	for _, r := range rs.publishes {
		if mayFollow(r) {
			later++
			if r.Subject == subject {
				laterOnSubject++
			}
		}
	}

	s := rs.spec
	tooOld := s.MaxAgeMillis != 0 && rs.clocks.MayHaveExpired(storedBy, sentAt+s.MaxAgeMillis*1_000_000, by)
	tooMany := s.MaxMsgs != 0 && later >= s.MaxMsgs
	tooLarge := s.MaxBytes != 0 && (later+1)*rs.largest > s.MaxBytes
	replaced := s.MaxMsgsPerSubject != 0 && laterOnSubject >= s.MaxMsgsPerSubject
	return requested || tooOld || tooMany || tooLarge || replaced
}
