package verdict

import (
	"cmp"
	"slices"

	"weir/linearizability/consumers"
	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/sim/workload"
)

// addWatch adds an ordered push consumer to the history of its stream.
func (h *streamHistory) addWatch(name string, w *workload.Watch, final *workload.Final) {
	via := &history.Consumer{Name: name, CreatedAfter: w.Call, CreatedBy: w.Created, Filter: w.Filter, LastPerSubject: !w.All}
	var previous workload.Delivery
	for _, d := range w.Seen {
		op := h.addDelivery(&d, via)
		if readable(final) && d.ConsumerSeq == previous.ConsumerSeq+1 {
			op.Kind, op.At, op.Messages = history.Watch, previous.StreamSeq, d.Pending
		}
		previous = d
	}
}

func (h *streamHistory) checkWatches(o *workload.Observations, stream int) (found []Finding) {
	stored := h.Stored()
	for _, w := range o.Watches {
		if w.Stream == stream {
			seen := &consumers.History{Name: h.Rules.Name + " " + w.Filter, Config: consumers.Config{Filter: w.Filter}, Stream: stored}
			found = append(found, watch(seen, w, o.Finals[stream])...)
		}
	}
	return found
}

// watch adds the deliveries of a watch to seen, and applies the rules of watches. The simulator also knows that no fault has touched the
// watch. So its numbers have a gap only where a message was removed while it was read, and it has caught up by the end of the run.
func watch(seen *consumers.History, w *workload.Watch, final *workload.Final) (found []Finding) {
	fail := func(at int64, format string, args ...any) {
		found = append(found, Finding{Class: "watch", At: at, Detail: seen.Name + ": " + sprintf(format, args...)})
	}
	if !readable(final) {
		seen.OwedFrom = history.Never // A watch stops at a message that cannot be read.
	} else if !w.All {
		seen.OwedFrom = w.Created + 1
	}

	var last, number uint64
	for _, d := range w.Seen {
		if skipped := d.ConsumerSeq - number - 1; d.ConsumerSeq <= number || skipped > 0 && skipped > removedBetween(final, last, d.StreamSeq) {
			fail(d.At, "the delivery with the number %d came after that with %d", d.ConsumerSeq, number)
		}
		seen.Deliveries = append(seen.Deliveries, consumers.Delivery{
			Return: d.At, Previous: last, Seq: d.StreamSeq, Subject: d.Subject, Value: cmp.Or(d.Value, history.Corrupt),
		})
		last, number = d.StreamSeq, d.ConsumerSeq
	}

	for _, m := range seen.Stream.Messages {
		owed := w.Ended == 0 && m.Seq > last && m.Sent >= seen.OwedFrom && models.Covers(w.Filter, m.Subject)
		if owed && slices.ContainsFunc(final.Messages, func(kept history.Message) bool { return kept.Seq == m.Seq }) {
			fail(0, "sequence %d on %s is stored and never came; the last one seen is %d", m.Seq, m.Subject, last)
			break
		}
	}
	return append(found, findingsOf(seen.CheckWatch())...)
}

// removedBetween returns how many of the sequences between two others the read-back of a stream has not found. final may be nil.
func removedBetween(final *workload.Final, after, before uint64) uint64 {
	if before <= after {
		return 0
	}
	removed := before - after - 1
	for i := 0; final != nil && i < len(final.Messages); i++ {
		if seq := final.Messages[i].Seq; after < seq && seq < before {
			removed--
		}
	}
	return removed
}
