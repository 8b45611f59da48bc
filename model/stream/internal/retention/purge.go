package retention

import (
	"strconv"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// Purge applies a Purge command.
func (r *Remover) Purge(c command.PurgeArgs, config *jsapi.StreamConfig) {
	filter := c.Filter
	if filter == ">" {
		filter = ""
	}
	switch {
	case c.Below > 0 && c.Keep > 0, c.Below > index.SeqMax:
		r.entry.Reject(jsapi.CodeBadRequest.Err())
		return
	case config.Sealed:
		r.entry.Reject(jsapi.CodeStreamSealed.Err())
		return
	case config.DenyPurge:
		r.entry.Reject(jsapi.CodeStreamPurgeFailed.With("stream purge not permitted"))
		return
	}
	// The result comes last, so that the removals take effect before the client is answered.
	var count uint64
	switch {
	case filter != "":
		count = r.PurgeFilter(filter, c.Below, c.Keep)
	case c.Keep > 0:
		count = r.PurgeBelow(r.boundOfKept(c.Keep))
	case c.Below == 1:
		// Nothing lies below sequence 1, and the start of a new stream must stay at 0.
	case c.Below > 0:
		count = r.PurgeBelow(c.Below)
	default:
		count = r.PurgeBelow(r.index.Last() + 1)
	}
	r.entry.Result().Count = count
}

// boundOfKept returns the sequence below which everything must go so that keep messages remain.
func (r *Remover) boundOfKept(keep uint64) uint64 {
	messages := r.index.Len()
	if keep >= messages {
		return r.index.First()
	}
	return r.index.Live().Select(messages - keep + 1)
}

// PurgeBelow removes all messages below bound and returns their number. If bound is beyond the end of the stream, it becomes the
// sequence of the next message.
func (r *Remover) PurgeBelow(bound uint64) uint64 {
	r.consumers.Locals.PurgingBelow(bound)
	x := r.index
	if bound <= x.First() {
		return 0
	}
	before, from, to := x.Len(), x.First(), min(bound-1, x.Last())
	if bound > x.Last() {
		x.Clear(bound - 1)
	} else {
		gone := x.Below(bound)
		x.RemoveAll(&gone)
	}
	if before > 0 {
		r.forget(from, to)
	}
	r.consumers.Purged()
	return before - x.Len()
}

// PurgeFilter removes messages that match a filter and returns their number: those below bound, or all but the newest keep, or all if
// both are 0.
func (r *Remover) PurgeFilter(filter string, bound, keep uint64) uint64 {
	matching := r.selectFiltered(filter, bound, keep)
	if wholeSubject := bound == 0 && keep == 0 && !subject.HasWildcard(filter); wholeSubject {
		// Only downloads outlast this. Any other listing with a copy on the subject awaits its successor too, and so falls back.
		r.departure = consumerset.SubjectPurged
	} else {
		r.consumers.Locals.PurgeCopies(filter, bound)
	}
	r.removeAll(matching, consumer.Purged)
	r.departure = consumerset.Dropped
	return matching.Len()
}

// selectFiltered returns the messages that PurgeFilter removes.
func (r *Remover) selectFiltered(filter string, bound, keep uint64) *seqset.Set {
	matching := r.matching(filter)
	if keep >= matching.Len() {
		return new(seqset.Set)
	}
	switch {
	case bound > 0:
		matching.RemoveRange(bound, index.SeqMax)
	case keep > 0:
		matching.RemoveRange(matching.Select(matching.Len()-keep+1), index.SeqMax)
	}
	return &matching
}

// matching returns the messages that match a filter, as a new set.
func (r *Remover) matching(filter string) seqset.Set {
	if expected, ok := r.index.Expected(filter); ok {
		return expected
	}
	if indexed := r.consumers.Views.Indexed(filter); indexed != nil {
		return indexed.Clone()
	}
	return r.index.Select([]string{filter})
}

// RollupSubject removes the messages on a subject that precede seq. A subject with wildcards acts as a filter.
func (r *Remover) RollupSubject(text []byte, seq uint64) {
	if subject.HasWildcard(text) && r.entry.Rules.Has(rules.WildcardPublishIsFilter) {
		r.PurgeFilter(string(text), seq, 0)
		return
	}
	if id := r.index.Subjects.Find(text); id != index.NoSubject {
		before, ok := r.index.Expected(r.index.Subjects.Text(id))
		if !ok {
			before = r.index.Subjects.Seqs(id).Clone()
		}
		before.RemoveRange(seq, index.SeqMax)
		r.departure = consumerset.Overwritten
		r.removeAll(&before, consumer.Deleted)
		r.departure = consumerset.Dropped
	}
}

// RollupAll removes all messages that precede seq. Consumers are notified even if limits have removed these already, so that their
// state does not depend on which came first.
func (r *Remover) RollupAll(seq uint64) {
	if seq > r.index.First() || !r.entry.Rules.Has(rules.RollupAlwaysMovesConsumers) {
		r.PurgeBelow(seq)
		return
	}
	r.consumers.Locals.PurgingBelow(seq)
	r.consumers.Purged()
}

// Delete applies a DeleteMsg command.
func (r *Remover) Delete(c command.DeleteMsgArgs, config *jsapi.StreamConfig) {
	seq := c.Seq
	if !config.Sealed && !config.DenyDelete {
		r.consumers.Locals.DeleteCopy(seq) // a client that is told "not found" takes the message for gone
	}
	file := config.Storage == jsapi.FileStorage // nats-server's file store has more specific errors
	switch {
	case config.Sealed:
		r.entry.Reject(jsapi.CodeStreamSealed.Err())
	case config.DenyDelete:
		r.entry.Reject(jsapi.CodeStreamMsgDeleteFailed.With("message delete not permitted"))
	case file && seq > r.index.Last():
		r.entry.Reject(jsapi.CodeStreamMsgDeleteFailed.With("stream store EOF"))
	case file && seq < max(r.index.First(), 1):
		r.entry.Reject(jsapi.CodeStreamMsgDeleteFailed.With("no message found"))
	case !r.index.Live().Contains(seq):
		r.entry.Reject(jsapi.CodeSequenceNotFound.With(strconv.FormatUint(seq, 10)))
	default:
		r.remove(seq, consumer.Deleted)
		if !c.NoErase {
			r.erase(seq)
		}
		r.entry.Result().Count = 1
	}
}
