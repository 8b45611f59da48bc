package retention

import (
	"math"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/index"
)

// EnforceLimits removes the oldest messages that exceed a limit, after a message was stored on the subject with an ID.
func (r *Remover) EnforceLimits(subjectID uint32, config *jsapi.StreamConfig) {
	if limit := config.MaxMsgsPerSubject; limit > 0 {
		for seqs := r.index.Subjects.Seqs(subjectID); seqs.Len() > uint64(limit); {
			seq, _ := seqs.First()
			r.remove(seq, consumer.Limited)
		}
	}
	r.enforceTotals(config)
}

// EnforceNewLimits trims the stream after a change of its configuration.
//
// The per-subject limit removes old messages under either discard policy, as a key-value bucket expects when its history is
// shortened. With discard_new_per_subject it only rejects new messages; unlike nats-server, it then deletes nothing that was
// acknowledged.
func (r *Remover) EnforceNewLimits(old, config *jsapi.StreamConfig) {
	if limit := newSubjectLimit(old, config); limit > 0 {
		s := r.surplus
		if s == nil || s.limit != limit || s.state != r.index.Digest(0) {
			s = newSurplus(r.index, limit)
		}
		s.step(math.MaxInt)
		r.removeAll(&s.seqs, consumer.Limited)
	}
	r.enforceTotals(config)
}

// newSubjectLimit returns the per-subject limit that a change of the configuration has to enforce, or 0.
func newSubjectLimit(old, config *jsapi.StreamConfig) uint64 {
	limit := config.MaxMsgsPerSubject
	// Visiting every subject is expensive, and unnecessary if a limit that is at least as strict was enforced before.
	enforced := old.MaxMsgsPerSubject > 0 && old.MaxMsgsPerSubject <= limit && !old.DiscardNewPerSubject
	if limit > 0 && !config.DiscardNewPerSubject && !enforced {
		return uint64(limit)
	}
	return 0
}

// surplus is a search for all messages except the newest limit of each subject.
type surplus struct {
	index *index.Index
	state uint64 // digest of the index, which must not change during the search
	limit uint64
	left  seqset.Set // IDs of the subjects that have yet to be visited
	seqs  seqset.Set // the result
}

func newSurplus(x *index.Index, limit uint64) *surplus {
	return &surplus{index: x, state: x.Digest(0), limit: limit, left: x.Subjects.IDs()}
}

// step does one slice of the search and reports whether it is complete.
func (s *surplus) step(budget int) (done bool) {
	return s.left.Drain(&budget, func(id uint64) (cost int) {
		seqs := s.index.Subjects.Seqs(uint32(id))
		if seqs.Len() > s.limit+removeEachMax {
			oldest := seqs.Clone()
			oldest.RemoveRange(seqs.Select(seqs.Len()-s.limit+1), index.SeqMax)
			s.seqs.Unite(&oldest)
			return 2 * index.SetCost(seqs)
		}
		seq, _ := seqs.First()
		for left := seqs.Len(); left > s.limit; left-- {
			s.seqs.Add(seq)
			seq, _ = seqs.Next(seq + 1)
		}
		return 1
	})
}

// enforceTotals removes the oldest messages beyond max_msgs and max_bytes.
func (r *Remover) enforceTotals(config *jsapi.StreamConfig) {
	if r.findExcess(config) {
		r.removeAll(&r.excess, consumer.Limited)
	}
}

// findExcess reports whether enforceTotals has messages to remove. If so, it puts them into r.excess.
func (r *Remover) findExcess(config *jsapi.StreamConfig) bool {
	if config.Discard != jsapi.DiscardOld {
		return false
	}
	msgs, bytes := uint64(math.MaxUint64), uint64(math.MaxUint64)
	if config.MaxMsgs > 0 {
		msgs = uint64(config.MaxMsgs)
	}
	if config.MaxBytes > 0 {
		bytes = uint64(config.MaxBytes)
	}
	if r.index.Len() > msgs || r.index.Bytes() > bytes {
		r.index.Excess(msgs, bytes, &r.excess)
		return true
	}
	return false
}
