package queue

import (
	"math"

	"weir/model/cost"
	"weir/model/fields"
	"weir/model/mqtt/internal/held"
	"weir/spec/assert"
)

// A message may overtake a queue only if no message with its topic or its publisher waits there. There are two ways to tell.
//
// A leaf queue asks that for every message, so it always counts its messages by their keys. Any other queue seldom asks, so it is indexed
// only as far as the questions need, until it is empty or its connection ends. Replicas differ in which queues have an index, but not in
// the answers.

// indexedShare is the part of LengthMax that the queues with an index may hold. It bounds their memory, and the step that builds them.
const indexedShare = 4

// NothingWaits is the result of NextWithKey that is above all sequences.
const NothingWaits = math.MaxUint64

// keyIndex covers the first length messages of a queue. It ends with a run, or with the queue. The zero value is no index.
type keyIndex struct {
	// byKey has for each key the sequences of its messages, in the order of the queue.
	byKey  map[held.Key][]uint64
	length int
}

func (x *keyIndex) first(key held.Key) uint64 {
	if seqs := x.byKey[key]; len(seqs) > 0 {
		return seqs[0]
	}
	return NothingWaits
}

func (x *keyIndex) push(seq uint64, keys held.Keys) {
	for _, k := range keys {
		x.byKey[k] = append(x.byKey[k], seq)
	}
	x.length++
}

func (x *keyIndex) pop(seq uint64, keys held.Keys) {
	for _, k := range keys {
		seqs := x.byKey[k]
		assert.True(len(seqs) > 0 && seqs[0] == seq, "an index follows its queue", seq)
		if len(seqs) == 1 {
			delete(x.byKey, k)
		} else {
			x.byKey[k] = seqs[1:]
		}
	}
	x.length--
}

// indexable reports whether the queue is within a multiple of the bound on indexes. In a crowded account each connection has an equal share.
func (q *Queue) indexable(multiple int) bool {
	most := multiple * q.set.LengthMax / indexedShare
	return q.set.length <= most || q.Len() <= most/max(q.set.connected(), 1)
}

// updateIndex follows a message that has entered a queue with an index (sign 1), or has left it (-1).
func (q *Queue) updateIndex(seq uint64, sign int) {
	switch {
	case q.Len() == 0, !q.indexable(2): // not at the bound itself, where it would be built again and again
		q.index = keyIndex{}
	case sign > 0 && q.index.length == q.Len()-1:
		q.index.push(seq, q.set.held.Keys(seq).ForClients())
	case sign < 0 && q.index.length > 0:
		q.index.pop(seq, q.set.held.Keys(seq).ForClients())
	}
}

// NextWithKey returns the sequence of the first message with a key, or NothingWaits. It returns 0 if the queue is too long to tell, or if
// indexing has used up the budget. The replicated state does not change.
func (q *Queue) NextWithKey(key held.Key, budget *cost.Work) uint64 {
	if !q.indexable(1) {
		return 0
	}

	for {
		next := min(q.index.first(key), q.index.first(held.AnyKey))
		if next != NothingWaits || q.index.length == q.Len() {
			return next
		}
		if *budget <= 0 {
			return 0
		}
		*budget -= q.indexRun()
	}
}

// indexRun extends the index by one run, and returns the work done.
func (q *Queue) indexRun() cost.Work {
	x, runLength := &q.index, q.set.RunLength
	if x.byKey == nil {
		x.byKey = map[held.Key][]uint64{}
	}

	before := x.length
	r := fields.NewReader(q.messages.run(int((q.counters.Dequeued%runLength + uint64(before)) / runLength)))
	for m := range Unpack(&r, q.messages.kind) {
		x.push(m.Seq, q.set.held.Keys(m.Seq).ForClients())
	}
	assert.True(before < x.length && x.length <= q.Len(), "an index grows within its queue", uint64(before), uint64(x.length))
	return cost.Of(x.length-before, 3*cost.Visit)
}

// Shrink frees the index, and the counts of keys if the queue is empty. A map does not shrink by itself.
func (q *Queue) Shrink() {
	q.index = keyIndex{}
	if q.Len() == 0 {
		q.keyCounts = nil
	}
}

// KeyCounts returns how many messages of a leaf queue have each key. The caller must not modify the map.
func (q *Queue) KeyCounts() map[held.Key]int32 { return q.keyCounts }

// countKeys follows a message that enters a leaf queue (sign 1) or leaves it (-1).
func (q *Queue) countKeys(seq uint64, sign int) {
	if q.keyCounts == nil {
		q.keyCounts = map[held.Key]int32{}
	}
	for _, key := range q.set.held.Keys(seq) {
		count := q.keyCounts[key] + int32(sign)
		assert.True(count >= 0, "a key that leaves a leaf queue was counted", uint64(key))
		if count == 0 {
			delete(q.keyCounts, key)
		} else {
			q.keyCounts[key] = count
		}
	}
}
