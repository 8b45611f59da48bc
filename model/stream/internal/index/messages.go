package index

import (
	"math"
	"slices"
	"sort"

	"weir/model/seqset"
	"weir/spec/assert"
)

// Messages is the set of the sequences of one subject. Its methods are those of seqset.Set.
//
// It lists recent messages, and those of a subject that has few. For the others it holds only a tally in each chunk, and searches the rows;
// see tally.go. Which messages are listed depends on history, but is never observable.
type Messages struct {
	listed  seqset.Set
	tallied *tallied // nil if there is no tally
}

// tallied holds the tallies of a subject.
type tallied struct {
	pages *pageTable
	// tallies is ascending, with at most one for each chunk. None is empty.
	tallies []tally
	count   uint64 // of all tallies
	// floor is a lower bound of the messages. It keeps a limit from searching the same rows again for each removal.
	floor uint64
	id    uint32
}

// tally counts the messages of a subject in a range within one chunk. None of them is listed.
type tally struct {
	first uint64
	span  uint32 // last minus first
	count uint32
}

func (t *tally) last() uint64 { return t.first + uint64(t.span) }

func (t *tally) chunk() uint64 { return t.first / chunkSeqs }

// from returns the position of the first tally that ends at or after seq.
func (t *tallied) from(seq uint64) int {
	switch n := len(t.tallies); {
	case seq <= t.tallies[0].last():
		return 0
	case seq > t.tallies[n-1].last():
		return n
	default:
		return sort.Search(n, func(i int) bool { return t.tallies[i].last() >= seq })
	}
}

// covering returns the tally whose range has seq, or nil.
func (m *Messages) covering(seq uint64) *tally {
	if t := m.tallyIn(seq / chunkSeqs); t != nil && t.first <= seq && seq <= t.last() {
		return t
	}
	return nil
}

// tallyIn returns the tally in a chunk, or nil.
func (m *Messages) tallyIn(chunk uint64) *tally {
	t := m.tallied
	if t == nil {
		return nil
	}
	if i := t.from(chunk * chunkSeqs); i < len(t.tallies) && t.tallies[i].chunk() == chunk {
		return &t.tallies[i]
	}
	return nil
}

// Len returns the number of messages.
func (m *Messages) Len() uint64 {
	if m.tallied == nil {
		return m.listed.Len()
	}
	return m.listed.Len() + m.tallied.count
}

// Contains reports whether seq is a message of the subject.
func (m *Messages) Contains(seq uint64) bool {
	if m.tallied == nil || m.covering(seq) == nil {
		return m.listed.Contains(seq)
	}
	return m.tallied.pages.next(m.tallied.id, seq, seq) != 0
}

// First returns the first message; ok is false if there is none.
func (m *Messages) First() (seq uint64, ok bool) { return m.Next(0) }

// Last returns the last message; ok is false if there is none.
func (m *Messages) Last() (seq uint64, ok bool) { return m.Prev(math.MaxUint64) }

// Next returns the first message at or after from; ok is false if there is none.
func (m *Messages) Next(from uint64) (seq uint64, ok bool) {
	seq, ok = m.listed.Next(from)
	t := m.tallied
	if t == nil {
		return seq, ok
	}
	from = max(from, t.floor)
	for _, tally := range t.tallies[t.from(from):] {
		if ok && seq < tally.first {
			break
		}
		if found := t.pages.next(t.id, max(from, tally.first), tally.last()); found != 0 {
			if from == t.floor {
				t.floor = found
			}
			return found, true
		}
	}
	return seq, ok
}

// Prev returns the last message at or before from; ok is false if there is none.
func (m *Messages) Prev(from uint64) (seq uint64, ok bool) {
	seq, ok = m.listed.Prev(from)
	t := m.tallied
	if t == nil {
		return seq, ok
	}
	for _, tally := range slices.Backward(t.tallies[:min(t.from(from)+1, len(t.tallies))]) {
		if ok && seq > tally.last() {
			break
		}
		if from < tally.first {
			continue
		}
		if found := t.pages.prev(t.id, tally.first, min(from, tally.last())); found != 0 {
			return found, true
		}
	}
	return seq, ok
}

// CountRange returns the number of messages in [first, last].
func (m *Messages) CountRange(first, last uint64) uint64 {
	count := m.listed.CountRange(first, last)
	if m.tallied == nil || first > last {
		return count
	}
	count += m.tallied.countFrom(first)
	if last < math.MaxUint64 {
		count -= m.tallied.countFrom(last + 1)
	}
	return count
}

// countFrom returns the number of tallied messages at or after seq.
func (t *tallied) countFrom(seq uint64) uint64 {
	count, divided := t.countWhole(seq)
	switch {
	case divided == nil:
		return count
	case seq-divided.first < divided.last()-seq: // the shorter part is searched
		return count + uint64(divided.count) - t.pages.count(t.id, divided.first, seq-1)
	default:
		return count + t.pages.count(t.id, seq, divided.last())
	}
}

// countWhole sums the tallies that begin at or after seq, and returns the one that seq divides, or nil.
func (t *tallied) countWhole(seq uint64) (count uint64, divided *tally) {
	i := t.from(seq)
	if i < len(t.tallies) && t.tallies[i].first < seq {
		divided = &t.tallies[i]
		i++
	}
	if i < len(t.tallies)/2 { // most counts begin near one end
		return t.count - sum(t.tallies[:i]), divided
	}
	return sum(t.tallies[i:]), divided
}

func sum(tallies []tally) (count uint64) {
	for i := range tallies {
		count += uint64(tallies[i].count)
	}
	return count
}

// Select returns the message with a rank between 1 and Len(); the first has the rank 1.
func (m *Messages) Select(rank uint64) uint64 {
	if t := m.tallied; t != nil {
		for _, tally := range t.tallies {
			before := m.listed.Rank(tally.first)
			if rank <= before {
				break
			}
			if rank-before <= uint64(tally.count) {
				return t.pages.nth(t.id, tally.first, tally.last(), int(rank-before))
			}
			rank -= uint64(tally.count)
		}
	}
	return m.listed.Select(rank)
}

// Clone returns the messages as a new set.
func (m *Messages) Clone() seqset.Set {
	set := m.listed.Clone()
	if t := m.tallied; t != nil {
		for _, tally := range t.tallies {
			t.pages.collect([]uint32{t.id}, tally.first, tally.last(), &set)
		}
	}
	return set
}

// Set is like Clone, but the result is read-only, and valid until the index changes. It is free for a subject with few messages.
func (m *Messages) Set() *seqset.Set {
	if m.tallied == nil {
		return &m.listed
	}
	return new(m.Clone())
}

// remove takes out one message of the subject.
func (m *Messages) remove(seq uint64) {
	if m.listed.Remove(seq) {
		return
	}
	assert.True(m.covering(seq) != nil, "removed message is known to its subject", seq)
	m.deduct(m.tallied.from(seq), []uint32{1})
}

// deduct lowers consecutive tallies, from a position on, by the given counts.
func (m *Messages) deduct(from int, counts []uint32) {
	t := m.tallied
	emptied := 0
	for i, count := range counts {
		tally := &t.tallies[from+i]
		assert.True(count <= tally.count, "a tally has the messages that it loses", tally.first, uint64(count))
		tally.count -= count
		t.count -= uint64(count)
		if tally.count == 0 {
			emptied++
		}
	}
	if t.count == 0 {
		m.tallied = nil
		return
	}
	for ; t.tallies[0].count == 0; emptied-- { // limits remove at the front, where nothing has to move
		t.tallies = t.tallies[1:]
	}
	if emptied > 0 {
		t.tallies = slices.DeleteFunc(t.tallies, func(t tally) bool { return t.count == 0 })
	}
}
