// Package retention decides which messages leave a stream, and removes them.
//
// Remover carries out removals, purges, rollups and size limits. Expiry removes messages by age and TTL, and Interest those that
// consumers no longer need. Time always comes from the log, so every replica removes the same messages in the same entry.
//
// Limits, max_age and the loss of interest pass over pending schedules (index.Index.Spared), and only acks remove from a sealed stream.
package retention

import (
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/index"
	"weir/spec/assert"
)

// removeEachMax is the number of messages up to which single removals are cheaper than one in bulk.
const removeEachMax = 2

// Remover removes messages from the index, notifies the consumers, and emits the effects for storage.
type Remover struct {
	index     *index.Index
	consumers *consumerset.Set
	entry     *consumer.Batch
	excess    seqset.Set // scratch space
	surplus   *surplus   // from PrepareLimits, or nil
	// gathered holds the removed messages of which storage has yet to be told, while gathering is set.
	gathered  seqset.Set
	gathering bool
	sizes     map[uint64]uint64 // of removed messages of which storage has yet to be told; see sizes.go

	// departure is what listings are told about the removals under way.
	departure consumerset.Departure

	unconsumed consumer.Tally // see losses.go
}

// NewRemover returns the remover of a stream. entry describes the log entry being applied, and receives the effects.
func NewRemover(x *index.Index, set *consumerset.Set, entry *consumer.Batch) *Remover {
	return &Remover{index: x, consumers: set, entry: entry, sizes: map[uint64]uint64{}}
}

// frozen reports whether only acks may remove messages under a configuration.
func (r *Remover) frozen(config *jsapi.StreamConfig) bool {
	return config.Sealed && r.index.Rules().Has(rules.SealedStreamsKeepAll)
}

// remove removes one message.
func (r *Remover) remove(seq uint64, why consumer.Removal) {
	if r.consumers.Locals.HasListings() {
		r.consumers.Locals.Removing(seq, r.departure)
	}
	r.noteSize(seq)
	text := r.index.Remove(seq)
	if r.gathering {
		r.gathered.Add(seq)
	} else {
		r.forget(seq, seq)
	}
	r.consumers.Removed(seq, text, why)
	r.tally(1)
	assert.True(r.index.First() <= r.index.Last()+1, "first <= last+1", r.index.First(), r.index.Last())
}

// Discard removes a message, if it is there, because the state machine itself has no more use for it.
func (r *Remover) Discard(seq uint64) {
	if r.index.Live().Contains(seq) {
		r.remove(seq, consumer.Deleted)
	}
}

// removeAll removes many messages. Its cost is the sum of the numbers of messages and consumers, not their product.
func (r *Remover) removeAll(gone *seqset.Set, why consumer.Removal) {
	if gone.Len() <= removeEachMax {
		for seq, ok := gone.First(); ok; seq, ok = gone.Next(seq + 1) {
			r.remove(seq, why)
		}
		return
	}
	if why != consumer.Limited { // limits remove about as much as was published
		r.entry.Implied += int(min(gone.Len(), uint64(r.index.Slice))) + r.consumers.Len()
	}
	r.removeInBulk(gone, func() { r.consumers.RemovedAll(gone, why) })
}

// removeUnowed is removeAll for the messages that a sweep has found. If they are fewer than the consumers, it finds the consumers that
// select them instead of visiting all.
func (r *Remover) removeUnowed(gone *seqset.Set) {
	if gone.Len() <= removeEachMax || gone.Len() >= uint64(r.consumers.Len()) {
		r.removeAll(gone, consumer.Limited)
		return
	}
	views := r.consumers.Views.Selecting(gone)
	r.removeInBulk(gone, func() { r.consumers.RemovedFrom(views, gone, consumer.Limited) })
}

// removeInBulk takes messages out of the index and out of storage, and then calls notify for the consumers.
func (r *Remover) removeInBulk(gone *seqset.Set, notify func()) {
	r.consumers.Locals.RemovingAll(gone, r.departure)
	r.noteSizes(gone)
	r.index.RemoveAll(gone)
	if r.gathering && gone.Len() <= r.index.Few() {
		r.gathered.Unite(gone)
	} else {
		r.forgetAll(gone)
	}
	notify()
	r.tally(gone.Len())
	assert.True(r.index.First() <= r.index.Last()+1, "first <= last+1", r.index.First(), r.index.Last())
}

// ConsumerVisits estimates the work in the consumers for an unprepared removal. A large one visits consumers and messages of theirs. A
// small one reports each unacknowledged message in an advisory.
func (r *Remover) ConsumerVisits(gone *seqset.Set) (visits, reports int) {
	if gone.Len() > removeEachMax {
		return r.consumers.RemovalCost(gone), 0
	}
	for seq, ok := gone.First(); ok && r.consumers.Len() > 0; seq, ok = gone.Next(seq + 1) {
		reports += r.consumers.RemovalReports(seq, r.index.Subject(seq))
	}
	return 0, reports
}

// Gather makes the small removals until EndGathering one for storage, which can then drop the messages in slices.
func (r *Remover) Gather() { r.gathering = true }

// EndGathering tells storage of the removals since Gather.
func (r *Remover) EndGathering() {
	r.forgetAll(&r.gathered)
	r.gathered.Clear()
	clear(r.sizes)
	r.gathering = false
}

// forgetRangesMax is the number of ranges up to which a large removal is reported to storage range by range.
const forgetRangesMax = 4

// forgetAll tells storage that a set of messages is gone.
func (r *Remover) forgetAll(gone *seqset.Set) {
	ranges := 0
	gone.Ranges(func(_, _ uint64) bool { ranges++; return ranges <= forgetRangesMax })
	if ranges > forgetRangesMax && gone.Len() > r.index.Few() {
		r.entry.Emit(effect.ForgetSet).Seqs = new(gone.Clone())
		return
	}
	gone.Ranges(func(first, last uint64) bool {
		r.forget(first, last)
		return true
	})
}

// forget tells storage that the messages [first, last] are gone. It extends the previous effect if the ranges are adjacent.
func (r *Remover) forget(first, last uint64) {
	size := r.takeSize(first, last)
	if n := len(r.entry.Out.Effects); n > 0 {
		if e := &r.entry.Out.Effects[n-1]; e.Kind == effect.Forget && e.LastSeq+1 == first {
			e.LastSeq, e.Size = last, addSizes(e.Size, size)
			return
		}
	}
	e := r.entry.Emit(effect.Forget)
	e.Seq, e.LastSeq, e.Size = first, last, size
}

// erase tells storage to overwrite the bytes of a message that was just removed.
func (r *Remover) erase(seq uint64) {
	for i := len(r.entry.Out.Effects) - 1; i >= 0; i-- {
		if e := &r.entry.Out.Effects[i]; e.Kind == effect.Forget && e.Seq <= seq && seq <= e.LastSeq {
			if e.Seq < seq { // the range ends with the message; those before it need no overwriting
				e.LastSeq, e.Size = seq-1, 0
				e = r.entry.Emit(effect.Forget)
				e.Seq, e.LastSeq = seq, seq
			}
			e.Erase = true
			return
		}
	}
}
