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
	limit := config.MaxMsgsPerSubject
	// Visiting every subject is expensive, and unnecessary if a limit that is at least as strict was enforced before.
	enforced := old.MaxMsgsPerSubject > 0 && old.MaxMsgsPerSubject <= limit && !old.DiscardNewPerSubject
	if limit > 0 && !config.DiscardNewPerSubject && !enforced {
		r.removeAll(r.excessPerSubject(uint64(limit)), consumer.Limited)
	}
	r.enforceTotals(config)
}

// excessPerSubject returns all messages except the newest limit of each subject.
func (r *Remover) excessPerSubject(limit uint64) *seqset.Set {
	excess := new(seqset.Set)
	r.index.Subjects.All(func(_ string, seqs *seqset.Set) bool {
		if seqs.Len() > limit+removeEachMax {
			oldest := seqs.Clone()
			oldest.RemoveRange(seqs.Select(seqs.Len()-limit+1), index.SeqMax)
			excess.Unite(&oldest)
			return true
		}
		seq, _ := seqs.First()
		for left := seqs.Len(); left > limit; left-- {
			excess.Add(seq)
			seq, _ = seqs.Next(seq + 1)
		}
		return true
	})
	return excess
}

// enforceTotals removes the oldest messages beyond max_msgs and max_bytes.
func (r *Remover) enforceTotals(config *jsapi.StreamConfig) {
	if config.Discard != jsapi.DiscardOld {
		return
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
		r.removeAll(&r.excess, consumer.Limited)
	}
}
