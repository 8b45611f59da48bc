package retention

import (
	"iter"

	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/index"
)

// TerminatesMore predicts whether the limits terminate more than most pending messages to make room for a batch, whose subjects and sizes
// messages yields. The messages of a batch evict others one by one, so a plan does not help.
func (r *Remover) TerminatesMore(most int, messages iter.Seq2[[]byte, uint64], config *jsapi.StreamConfig) bool {
	gone, count := r.predictEvictions(messages, config)
	if gone.Len() == 0 || r.consumers.RemovalCost(&gone)-r.consumers.Len() <= most {
		return false
	}
	seq, ok := gone.First()
	for left := count * removeEachMax; ok && left > 0 && most >= 0; left-- { // any others go in bulk
		most -= r.consumers.Terminations(seq, r.index.Subject(seq))
		seq, ok = gone.Next(seq + 1)
	}
	if ok {
		gone.RemoveRange(0, seq-1)
		most -= r.consumers.RemovalCost(&gone) - r.consumers.Len()
	}
	return most < 0
}

// predictEvictions returns about the messages that make room for a batch, and the length of the batch.
func (r *Remover) predictEvictions(messages iter.Seq2[[]byte, uint64], config *jsapi.StreamConfig) (gone seqset.Set, count int) {
	x, limit, room := r.index, uint64(max(config.MaxMsgsPerSubject, 0)), r.totalLimits(config)
	added := map[uint32]uint64{}
	for text, size := range messages {
		count++
		if id := x.Subjects.Find(text); limit > 0 && id != index.NoSubject {
			added[id]++
			seqs := x.Subjects.Seqs(id)
			if total := seqs.Len() + added[id]; total > limit && total-limit <= seqs.Len() {
				gone.Add(seqs.Select(total - limit))
				continue // the totals stay about the same
			}
		}
		room.msgs, room.bytes = room.msgs-min(room.msgs, 1), room.bytes-min(room.bytes, size)
	}
	if room.exceededBy(x) {
		x.Excess(room.msgs, room.bytes, &r.excess)
		gone.Unite(&r.excess)
	}
	return gone, count
}
