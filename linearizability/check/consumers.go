package check

import (
	"cmp"
	"maps"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

func ofConsumer(r history.Record) bool {
	return r.Delivers() || r.Kind == history.Ack || r.Kind == history.ConsumerInfo || r.Kind == history.ResetConsumer
}

// hindsight gathers what the model needs to know of a whole history. records are resolved.
func (r *Rules) hindsight(records []history.Record) *models.Hindsight {
	h := &models.Hindsight{}
	if r.AcksRemove {
		h.Acked = map[uint64]int64{}
		for i := range records {
			if op := &records[i]; op.Kind == history.Ack && op.Outcome != history.Rejected {
				keepEarliest(h.Acked, op.At, op.Call)
			}
		}
	}
	if slices.ContainsFunc(records, func(op history.Record) bool { return op.Via != nil && op.Via.LastPerSubject }) {
		h.Superseded = superseded(records)
	}
	return h
}

// superseded computes models.Hindsight.Superseded.
func superseded(records []history.Record) map[uint64]int64 {
	writers, newer := map[uint64]*history.Record{}, map[string]int64{}
	for i := range records {
		if op := &records[i]; op.Stored() {
			writers[op.Seq] = op
		} else if optionalPublish(op) {
			keepEarliest(newer, op.Subject, op.Call) // It may have got any sequence.
		}
	}

	times := make(map[uint64]int64, len(writers))
	for _, seq := range slices.Backward(slices.Sorted(maps.Keys(writers))) {
		w := writers[seq]
		keepEarliest(newer, w.Subject, history.Never)
		times[seq] = newer[w.Subject]
		keepEarliest(newer, w.Subject, w.Call)
	}
	return times
}

func keepEarliest[K comparable](times map[K]int64, key K, time int64) {
	if known, found := times[key]; !found || time < known {
		times[key] = time
	}
}

// backdateDeliveries lets each delivery begin as soon as both its consumer and its message can exist. In the result, the deliveries of a
// message follow its publish, which lets the search take them together.
func backdateDeliveries(records []*history.Record) []*history.Record {
	if !slices.ContainsFunc(records, (*history.Record).Delivers) {
		return records
	}

	published, beginning := map[uint64]int64{}, history.Never
	for _, r := range records {
		beginning = min(beginning, r.Call)
		if r.Stored() {
			published[r.Seq] = r.Call
		}
	}

	var others []*history.Record
	bySeq := map[uint64][]*history.Record{}
	for _, r := range records {
		since, known := published[r.Seq]
		if r.Delivers() && known {
			bySeq[r.Seq] = append(bySeq[r.Seq], r)
		} else {
			others, since = append(others, r), beginning
		}
		if r.Delivers() {
			r.Via = cmp.Or(r.Via, &history.Consumer{CreatedAfter: beginning})
			r.Call = min(max(since, r.Via.CreatedAfter), r.Return)
		}
	}

	records = records[:0]
	for _, r := range others {
		records = append(records, r)
		if r.Stored() {
			records = append(records, bySeq[r.Seq]...)
			delete(bySeq, r.Seq)
		}
	}
	return records
}
