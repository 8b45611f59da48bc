package mqtt

import (
	"math"

	"weir/model/cost"
	"weir/model/fields"
	"weir/model/rules"
	"weir/spec/assert"
)

// A worker may need an answer before it acknowledges its jobs. So a message at QoS 0, which needs no acknowledgement itself, overtakes the
// queue unless that has a message with one of its keys. To tell, a queue is indexed as far as the questions need, until it is empty or its
// connection ends. Replicas differ in which queues have one, but not in the answers.

// indexedShare is the part of QueuedMax that the queues with an index may hold. It bounds their memory, and the step that builds them.
const indexedShare = 4

// keyIndex has for each key the sequences of its messages, in the order of their queue.
type keyIndex map[Key][]uint64

func (x keyIndex) first(key Key) uint64 {
	if seqs := x[key]; len(seqs) > 0 {
		return seqs[0]
	}
	return nothingWaits
}

func (x keyIndex) push(seq uint64, keys Keys) {
	for _, k := range keys {
		x[k] = append(x[k], seq)
	}
}

func (x keyIndex) pop(seq uint64, keys Keys) {
	for _, k := range keys {
		seqs := x[k]
		assert.True(len(seqs) > 0 && seqs[0] == seq, "an index follows its queue", seq)
		if len(seqs) == 1 {
			delete(x, k)
		} else {
			x[k] = seqs[1:]
		}
	}
}

// indexable reports whether a queue is within a multiple of the bound on indexes. In a crowded account each connection has an equal share.
func (t *Table) indexable(s *Session, multiple int) bool {
	most := multiple * t.queuedMax / indexedShare
	return t.queued <= most || s.queue.length <= most/max(t.Stats().Connected, 1)
}

// updateIndex follows a message that has entered a queue (sign 1) or left it (-1).
func (t *Table) updateIndex(s *Session, seq uint64, sign int) {
	switch {
	case s.byKey == nil:
	case s.queue.length == 0, !t.indexable(s, 2): // not at the bound itself, where it would be built again and again
		s.byKey, s.indexed = nil, 0
	case sign > 0 && s.indexed == s.queue.length-1:
		s.byKey.push(seq, t.KeysOf(seq))
		s.indexed++
	case sign < 0 && s.indexed > 0:
		s.byKey.pop(seq, t.KeysOf(seq))
		s.indexed--
	}
}

// nothingWaits is the result of NextWaiting that is above all sequences.
const nothingWaits = math.MaxUint64

// NextWaiting returns the sequence of the next message with a key that waits for room in the window of a session, or a number above all
// sequences. It returns 0 if a queue is too long to tell, or indexing has used up the budget. The replicated state does not change.
func (t *Table) NextWaiting(s *Session, key Key, budget *cost.Work) uint64 {
	next := t.nextQueued(s, key, budget)
	for _, sub := range s.memberships {
		if backlog := sub.route.backlog; backlog != nil && !sub.suspended {
			next = min(next, t.nextQueued(backlog, key, budget))
		}
	}

	for _, d := range s.flight[s.offered:] {
		if keys := t.KeysOf(d.Seq); !d.Received && (keys[0] == key || keys[1] == key || keys[0] == anyKey) {
			return min(next, d.Seq)
		}
	}
	return next
}

func (t *Table) nextQueued(s *Session, key Key, budget *cost.Work) uint64 {
	if !t.indexable(s, 1) {
		return 0
	}

	for {
		next := min(s.byKey.first(key), s.byKey.first(anyKey))
		if next != nothingWaits || s.indexed == s.queue.length {
			return next
		}
		if *budget <= 0 {
			return 0
		}
		*budget -= t.indexRun(s)
	}
}

// indexRun extends the index of a queue by one run, and returns the work done.
func (t *Table) indexRun(s *Session) cost.Work {
	if s.byKey == nil {
		s.byKey = keyIndex{}
	}

	before := s.indexed
	r := fields.NewReader(s.queue.run(int((s.dequeued%t.run + uint64(before)) / t.run)))
	for m := range unpack(&r) {
		s.byKey.push(m.Seq, t.KeysOf(m.Seq))
		s.indexed++
	}
	assert.True(before < s.indexed && s.indexed <= s.queue.length, "an index grows within its queue", uint64(before), uint64(s.indexed))
	return cost.Of(s.indexed-before, 3*cost.Visit)
}

// overtake makes a message a delivery ahead of the queue, and reports false if it need not or may not be one.
func (t *Table) overtake(s *Session, m Queued) bool {
	awaitsAcks := m.QoS == 0 && s.unacked > 0 && (s.Behind() || !s.admits(0))
	if !awaitsAcks || !t.has(rules.MQTTKeyedOrder) {
		return false
	}

	// The jobs may have taken all bytes of the window. Deliveries are offered by their numbers, so none passes one of an earlier connection.
	hasRoom := s.unconfirmed() < unconfirmedMax && s.offeredBytes < s.bytesAllowed()+WindowBytesMax && s.offered == len(s.flight)
	size, stored := t.stream.Size(m.Seq)
	number := t.nextNumber(s)
	if !hasRoom || !stored || number == 0 || m.expired(t.stream.Now()) {
		return false
	}

	t.work += cost.Visit
	unlimited := cost.Work(math.MaxInt64) // all replicas need the same answer
	keys := t.KeysOf(m.Seq)
	for _, key := range [...]Key{keys[1], keys[0]} { // the publisher tends to be found sooner
		if key == anyKey || t.NextWaiting(s, key, &unlimited) != nothingWaits {
			return false
		}
	}

	t.touch(s)
	m.Expires = t.hold(m.Seq).expires()
	t.offer(s, Delivery{Queued: m, Number: number, Overtakes: true, size: uint32(size)})
	return true
}
