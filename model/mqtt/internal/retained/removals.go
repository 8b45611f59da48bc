package retained

import (
	"maps"
	"slices"

	"weir/model/heap"
	"weir/model/rules"
)

// Another system may have the value of a topic that was removed here during an outage. To outdate that value, the removal is kept as an
// empty message with a version. Topics come and go, so only the newest removals are kept.

// RemovalsMax bounds the removals that a store remembers. The oldest removal that no queue has gives way, and a system that has been
// disconnected since then keeps its value.
const RemovalsMax = 1 << 16

// removalsPerTrim bounds the removals that give way for one new value. Many can be due at once when a long queue has been worked off.
const removalsPerTrim = 1024

// removals indexes the values of a store that have Provenance.Removal. Each of them is either in byAge or in queued.
type removals struct {
	bySubject map[string]*Value
	// byAge also has some removals that have been dropped.
	byAge heap.Heap[*Value]
	// queued has, by their sequences, the removals that were found in a queue when they were the oldest.
	queued map[uint64]*Value
}

func (r *removals) add(v *Value) {
	if r.bySubject == nil {
		r.bySubject, r.queued = map[string]*Value{}, map[uint64]*Value{}
	}
	r.bySubject[v.Subject] = v
	r.byAge.Push(v)
}

func (r *removals) drop(v *Value) {
	delete(r.bySubject, v.Subject)
	delete(r.queued, v.Seq)
	if r.byAge.Len() <= 2*len(r.bySubject) {
		return
	}

	r.byAge = heap.Heap[*Value]{}
	clear(r.queued)
	for _, other := range r.bySubject { // order-free: the heap sorts them
		r.byAge.Push(other)
	}
}

// NoteSoleHolder follows a message that has only one holder left. If the message is a removal, no queue has it any more.
func (s *Store) NoteSoleHolder(seq uint64) {
	if v := s.removals.queued[seq]; v != nil {
		delete(s.removals.queued, seq)
		s.removals.byAge.Push(v)
	}
}

// trimRemovals drops the oldest removals beyond RemovalsMax.
func (s *Store) trimRemovals() {
	r := &s.removals
	for dropped := 0; len(r.bySubject) > s.stream.Scaled(RemovalsMax) && r.byAge.Len() > 0 && dropped < removalsPerTrim; {
		switch oldest := r.byAge.Pop(); {
		case r.bySubject[oldest.Subject] != oldest: // it has been dropped already
		case s.held.Get(oldest.Seq).Holders > 1 && s.stream.Rules().Has(rules.MQTTQueuedRemovalsStay):
			r.queued[oldest.Seq] = oldest // the queue could not send the removal without its version
		default:
			s.Drop(oldest)
			dropped++
		}
	}
}

// DropRemovals drops all removals, the oldest first.
func (s *Store) DropRemovals() {
	for _, v := range slices.SortedFunc(maps.Values(s.removals.bySubject), BySequence) {
		s.Drop(v)
	}
}
