package check

import (
	"cmp"
	"math"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

func ofConsumer(r *history.Record) bool {
	return r.Delivers() || r.Kind == history.Ack || r.Kind == history.ConsumerInfo || r.Kind == history.ResetConsumer
}

// hindsight gathers what the model needs to know of a whole history. records are resolved, and show no sequence above highest.
func (r *Rules) hindsight(records []*history.Record, highest uint64) *models.Hindsight {
	h := &models.Hindsight{}
	if r.AcksRemove {
		h.Acked = map[uint64]int64{}
		for _, op := range records {
			if op.Kind == history.Ack && op.Outcome != history.Rejected {
				keepEarliest(h.Acked, op.At, op.Call)
			}
		}
	}
	if slices.ContainsFunc(records, func(op *history.Record) bool { return op.Via != nil && (op.Via.LastPerSubject || op.Via.UpdatesOnly) }) {
		h.StoredFrom = storedFrom(records, highest)
	}
	return h
}

// storedFrom computes models.Hindsight.StoredFrom.
func storedFrom(records []*history.Record, highest uint64) []int64 {
	times := slices.Repeat([]int64{math.MinInt64}, int(highest)+2)
	for _, op := range records {
		switch {
		case op.Stored():
			times[op.Seq] = max(times[op.Seq], op.Call)
		case op.Kind == history.Info && op.Outcome == history.OK:
			times[op.Seq+1] = max(times[op.Seq+1], op.Call)
		}
	}
	for seq := 1; seq < len(times); seq++ {
		times[seq] = max(times[seq], times[seq-1])
	}
	return times
}

// mayBeginWithUpdates returns the first deliveries of the watches that may have left out older messages on purpose: their deliver policy
// is not known, and their first message may be newer than they are.
func mayBeginWithUpdates(records []*history.Record) (firsts []*history.Record) {
	for _, r := range records {
		if r.Kind == history.Watch && r.At == 0 && r.Seq > 1 && r.Via != nil && r.Via.MayBeUpdatesOnly {
			firsts = append(firsts, r)
		}
	}
	if firsts == nil {
		return nil
	}
	shown := highestShown(records)
	return slices.DeleteFunc(firsts, func(r *history.Record) bool { return shown.exceeds(r.Via.CreatedAfter-1, r.Seq-1) })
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
