package retention

import (
	"encoding/binary"
	"fmt"
	"slices"

	"weir/model/consumer"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
	"weir/model/subject"
)

const (
	// SweepMax bounds the messages that one step of sweeping examines.
	SweepMax = 8192
	// SweepsQueuedMax bounds the queued sweeps. Beyond it they are merged into one over the whole stream.
	SweepsQueuedMax = 64
)

// Interest implements the retention policies "interest" and "workqueue".
//
// A consumer owes a message that it has yet to deliver or to ack. That follows from its state (consumer.State.Owes), so there are no
// reference counts: an acknowledgement removes the message, in the same entry, if no other consumer owes it.
//
// Deleting or changing a consumer can orphan any number of messages. A sweep finds them in bounded steps, continued by Ticks.
type Interest struct {
	index   *index.Index
	views   *consumerset.Views
	remover *Remover
	entry   *consumer.Batch
	config  *jsapi.StreamConfig
	// sweeps is the queue of sweeps. The first is in progress.
	sweeps []sweep
	// loaded holds the sweeps of a checkpoint between ReadHead and FinishLoad.
	loaded  []loadedSweep
	orphans seqset.Set // scratch space
}

// sweep is a range [from, to] of a view that may hold orphaned messages.
type sweep struct {
	view     *consumerset.View
	from, to uint64
}

type loadedSweep struct {
	filters  string
	from, to uint64
}

// NewInterest returns the policy of a stream and connects the consumers to it. Configure must be called before it is used.
func NewInterest(r *Remover) *Interest {
	in := &Interest{index: r.index, views: &r.consumers.Views, remover: r, entry: r.entry}
	r.consumers.SetRetention(in)
	return in
}

// Configure sets the stream's configuration. PolicyChanged must follow if an update changed the retention policy.
func (in *Interest) Configure(config *jsapi.StreamConfig) { in.config = config }

// Wanted reports whether a new message with this subject and sequence is to be stored. With interest retention it is only if a
// consumer will deliver it.
func (in *Interest) Wanted(text []byte, seq uint64) bool {
	if in.config.Retention != jsapi.InterestRetention {
		return true
	}
	if in.index.Subjects.Find(text) == index.NoSubject {
		in.views.Observe(text)
	}
	return in.views.Owed(seq, in.views.Intern(text))
}

// RemoveAcked implements consumerset.Retention. It removes the acked messages that no other consumer owes.
func (in *Interest) RemoveAcked(byWorker bool) {
	if len(in.entry.Acked) == 0 {
		return
	}
	gone := &in.orphans
	gone.Clear()
	for _, seq := range in.entry.Acked {
		spared := !byWorker && in.index.Spared().Contains(seq)
		if !spared && in.index.Live().Contains(seq) && !in.views.Owed(seq, in.index.Subject(seq)) {
			gone.Add(seq)
		}
	}
	in.entry.Acked = in.entry.Acked[:0]
	in.remover.removeAll(gone, consumer.Limited)
}

// Revisit removes a message that is no longer spared from an interest stream, unless a consumer owes it. It reports whether it did.
func (in *Interest) Revisit(seq uint64) (removed bool) {
	if in.config.Retention != jsapi.InterestRetention || in.views.Owed(seq, in.index.Subject(seq)) {
		return false
	}
	in.remover.remove(seq, consumer.Limited)
	return true
}

// Abandoned implements consumerset.Retention. It queues a sweep and takes one step.
func (in *Interest) Abandoned(v *consumerset.View, from uint64) {
	if in.config.Retention != jsapi.InterestRetention { // a work queue keeps the messages for a future consumer
		return
	}
	if in.remover.frozen(in.config) {
		return
	}
	if in.remover.consumers.Len() == 0 {
		in.dropSweeps()
		if in.index.Spared().Len() == 0 {
			in.remover.PurgeBelow(in.index.Last() + 1)
			return
		}
		// A purge would take the spared messages too.
		v, from = in.views.Acquire(nil), 0
		defer in.views.Release(v)
	}
	from = max(from, in.index.First())
	s := sweep{view: v, from: from, to: in.views.LowestCursor(v, from, in.entry.Rules) - 1}
	if s.from > s.to {
		return
	}
	if len(in.sweeps) >= max(in.entry.Scale.Of(SweepsQueuedMax), 2) {
		for _, queued := range in.sweeps {
			s.from, s.to = min(s.from, queued.from), max(s.to, queued.to)
		}
		in.dropSweeps()
		s.view = in.views.Acquire(nil)
	} else {
		v.Retain()
	}
	in.sweeps = append(in.sweeps, s)
	in.Sweep()
}

// Sweeps returns the number of queued sweeps.
func (in *Interest) Sweeps() int { return len(in.sweeps) }

// Sweep continues the queued sweeps for up to SweepMax messages.
func (in *Interest) Sweep() {
	if in.remover.frozen(in.config) {
		in.dropSweeps()
	}
	if len(in.sweeps) == 0 {
		return
	}
	gone := &in.orphans
	gone.Clear()
	// Each message takes one from the budget, and so does the end of a sweep. Where a step ends is part of the replicated state.
	for budget := uint64(in.entry.Scale.Of(SweepMax)); budget > 0 && len(in.sweeps) > 0; budget-- {
		s := &in.sweeps[0]
		last, count := s.next(budget)
		if count > 0 {
			in.views.AddUnowed(gone, s.view, s.from, last)
		}
		if count == budget {
			s.from = last + 1
			break
		}
		budget -= count
		in.views.Release(s.view)
		in.sweeps = slices.Delete(in.sweeps, 0, 1)
	}
	gone.Subtract(in.index.Spared())
	in.remover.removeUnowed(gone)
}

// next returns the number of messages that the sweep examines with a budget, and a sequence with which they end. If they use up the
// budget, that is the sequence of the last.
func (s *sweep) next(budget uint64) (last, count uint64) {
	seqs := s.view.From(s.from)
	if s.from > s.to {
		return s.to, 0
	}
	count = seqs.CountRange(s.from, s.to)
	if count < budget {
		return s.to, count
	}

	low, high := s.from+budget-1, s.to
	for low < high {
		middle := low + (high-low)/2
		if seqs.CountRange(s.from, middle) >= budget {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return low, budget
}

func (in *Interest) dropSweeps() {
	for _, s := range in.sweeps {
		in.views.Release(s.view)
	}
	in.sweeps = nil
}

// PolicyChanged cancels the sweeps of the previous retention policy, and starts removing the messages that the new one does not keep.
func (in *Interest) PolicyChanged() {
	in.dropSweeps()
	if in.index.Len() == 0 {
		return
	}
	all := in.views.Acquire(nil)
	in.Abandoned(all, in.index.First())
	in.views.Release(all)
}

// Digest folds the queued sweeps into the hash h.
func (in *Interest) Digest(h uint64) uint64 {
	for _, s := range in.sweeps {
		h = digest.Mix(h, digest.Mix(digest.Text(s.view.Key()), digest.Mix(s.from, s.to)))
	}
	return h
}

// AppendHead appends the queued sweeps to the head section.
func (in *Interest) AppendHead(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(in.sweeps)))
	for _, s := range in.sweeps {
		dst = fields.AppendText(dst, s.view.Key())
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, s.from), s.to)
	}
	return dst
}

// ReadHead decodes the output of AppendHead.
func (in *Interest) ReadHead(r *fields.Reader) {
	for range r.Count() {
		in.loaded = append(in.loaded, loadedSweep{filters: string(r.Bytes()), from: r.Uvarint(), to: r.Uvarint()})
	}
}

// FinishLoad builds the views of the sweeps that ReadHead decoded. The index must be complete.
func (in *Interest) FinishLoad() error {
	for _, s := range in.loaded {
		selection := subject.SplitList(s.filters)
		if filters, _ := jsapi.SplitSelection(selection); slices.ContainsFunc(filters, func(f string) bool { return !subject.Valid(f) }) {
			return fmt.Errorf("%w: invalid filters of a sweep", section.ErrMalformed)
		}
		in.sweeps = append(in.sweeps, sweep{view: in.views.Acquire(selection), from: s.from, to: s.to})
	}
	in.loaded = nil
	return nil
}
