// Package timetable tracks when the message schedules (ADR-51) of a stream are due. A subject has at most one schedule.
//
// Package schedule parses schedules; this package only stores and orders their due times.
package timetable

import (
	"cmp"
	"encoding/binary"
	"slices"

	"weir/model/deadline"
	"weir/model/fields"
	"weir/model/heap"
	"weir/model/seqset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// chunkLen is the number of sequences in one checkpoint section.
const chunkLen = 1024

// Entry is one schedule.
type Entry struct {
	// Seq is the sequence of the message that defines the schedule.
	Seq uint64
	// Due is when it fires next, in Unix nanoseconds, or deadline.Never.
	Due int64
}

// Before orders entries by due time, then by sequence.
func (e Entry) Before(o Entry) bool { return e.Due < o.Due || e.Due == o.Due && e.Seq < o.Seq }

func (e Entry) hash() Sum {
	return Sum{Times: digest.Mix(0, uint64(e.Due)), Entries: digest.Mix(digest.Mix(e.Seq, 0), uint64(e.Due))}
}

// Sum is the digest of some schedules.
type Sum struct {
	// Times covers the due times only. It is what checkpoints have always stored.
	Times uint64
	// Entries also covers which message each time belongs to.
	Entries uint64
	// Bytes is the accounted size of the pending schedules among them. No checkpoint stores it.
	Bytes uint64
}

// Plus returns the digest of the schedules of both sums.
func (s Sum) Plus(o Sum) Sum { return Sum{s.Times + o.Times, s.Entries + o.Entries, s.Bytes + o.Bytes} }

// Minus returns the digest of the schedules of s without those of o.
func (s Sum) Minus(o Sum) Sum {
	return Sum{s.Times - o.Times, s.Entries - o.Entries, s.Bytes - o.Bytes}
}

// Table holds the schedules of a stream. Subjects are identified by their IDs in the message index.
type Table struct {
	seqOf map[uint32]uint64 // by subject
	slots map[uint64]slot   // by sequence
	seqs  seqset.Set
	// pending holds those of seqs that are due at some time.
	pending seqset.Set
	// ended holds the sequences that were pending until a call of Set or Cancel, and that TakeEnded has yet to return.
	ended  seqset.Set
	sizeOf func(seq uint64) uint64
	// garbage holds the sequences that RemoveAll has removed and that are still in the maps.
	garbage seqset.Set
	// queue orders the schedules. Entries that disagree with DueOf are stale and are dropped lazily.
	queue heap.Heap[Entry]
	sum   Sum
	dirty *section.Dirty
}

type slot struct {
	due     int64
	subject uint32
	bytes   uint32 // 0 unless the schedule is pending
}

// New returns an empty table. sizeOf returns the accounted size of a stored message.
func New(dirty *section.Dirty, sizeOf func(seq uint64) uint64) Table {
	return Table{seqOf: make(map[uint32]uint64), slots: make(map[uint64]slot), dirty: dirty, sizeOf: sizeOf}
}

// Pending returns the schedules that have yet to fire. The caller must not modify the set.
func (t *Table) Pending() *seqset.Set { return &t.pending }

// FirstEnded returns the lowest sequence whose schedule was replaced, cancelled or finished. Its message may have been removed.
func (t *Table) FirstEnded() (seq uint64, ok bool) { return t.ended.First() }

// TakeEnded is FirstEnded, and forgets that sequence.
func (t *Table) TakeEnded() (seq uint64, ok bool) {
	if seq, ok = t.ended.First(); ok {
		t.ended.Remove(seq)
	}
	return seq, ok
}

// Len returns the number of schedules.
func (t *Table) Len() int { return int(t.seqs.Len()) }

// SeqOf returns the sequence of a subject's schedule, or 0 if it has none.
func (t *Table) SeqOf(subject uint32) uint64 {
	if seq := t.seqOf[subject]; !t.garbage.Contains(seq) {
		return seq
	}
	return 0
}

// DueOf returns the due time of the schedule at seq, and whether that message is a schedule.
func (t *Table) DueOf(seq uint64) (int64, bool) {
	if t.garbage.Contains(seq) {
		return 0, false
	}
	s, ok := t.slots[seq]
	return s.due, ok
}

// Set makes e the schedule of a subject, replacing any previous one.
func (t *Table) Set(subject uint32, e Entry) {
	t.Cancel(subject)
	s := slot{due: e.Due, subject: subject}
	if e.Due != deadline.Never {
		s.bytes = uint32(t.sizeOf(e.Seq))
		t.pending.Add(e.Seq)
		t.ended.Remove(e.Seq)
	}
	t.seqOf[subject], t.slots[e.Seq] = e.Seq, s
	t.seqs.Add(e.Seq)
	t.queue.Push(e)
	t.sum = t.sum.Plus(t.Share(e.Seq))
	t.dirty.Add(section.Schedules | e.Seq/chunkLen)
	if t.queue.Len() > 2*len(t.slots)+64 {
		// Most entries are stale. Rebuilding is amortized over the calls that made them so.
		t.queue = heap.Heap[Entry]{}
		for seq, s := range t.slots { // order-free: a heap has one order
			t.queue.Push(Entry{seq, s.due})
		}
	}
}

// ChangeAll replaces the due time of each schedule with the result of change.
func (t *Table) ChangeAll(change func(due int64) int64) {
	for seq, ok := t.seqs.First(); ok; seq, ok = t.seqs.Next(seq + 1) {
		s := t.slots[seq]
		t.Set(s.subject, Entry{Seq: seq, Due: change(s.due)})
	}
}

// Cancel is Remove for a schedule whose message stays in the stream.
func (t *Table) Cancel(subject uint32) {
	if seq := t.SeqOf(subject); t.pending.Contains(seq) {
		t.ended.Add(seq)
	}
	t.Remove(subject)
}

// Remove drops the schedule of a subject, if it has one.
func (t *Table) Remove(subject uint32) {
	seq := t.SeqOf(subject)
	if seq == 0 {
		return
	}
	t.sum = t.sum.Minus(t.Share(seq))
	delete(t.seqOf, subject)
	delete(t.slots, seq)
	t.seqs.Remove(seq)
	t.pending.Remove(seq)
	t.dirty.Add(section.Schedules | seq/chunkLen)
}

// Share returns the part of Digest that belongs to a message.
func (t *Table) Share(seq uint64) Sum {
	if due, ok := t.DueOf(seq); ok {
		return Entry{seq, due}.hash().Plus(Sum{Bytes: uint64(t.slots[seq].bytes)})
	}
	return Sum{}
}

// RemoveAll drops the schedules among the messages in gone, given the sum of their shares. Reclaim releases the memory.
func (t *Table) RemoveAll(gone *seqset.Set, shares Sum) {
	removed := t.seqs.Clone()
	t.seqs.Subtract(gone)
	removed.Subtract(&t.seqs)
	t.pending.Subtract(&removed)
	t.garbage.Unite(&removed)
	t.sum = t.sum.Minus(shares)
	t.dirty.AddAll(section.AppendIDs(nil, section.Schedules, &removed, chunkLen))
}

// Reclaimable reports whether Reclaim has work.
func (t *Table) Reclaimable() bool { return t.garbage.Len() > 0 }

// Reclaim releases removed schedules until the budget is spent.
func (t *Table) Reclaim(budget *int) {
	t.garbage.Drain(budget, func(seq uint64) int {
		if subject := t.slots[seq].subject; t.seqOf[subject] == seq {
			delete(t.seqOf, subject)
		}
		delete(t.slots, seq)
		if t.queue.Len() > 0 && !t.current(t.queue.Top()) {
			t.queue.Pop()
		}
		return 8
	})
}

// staleMax bounds the stale entries that one call of Next drops.
const staleMax = 2048

// Next returns the schedule that is due first. After a bulk removal it may return a removed one that is due earlier; repeated calls get
// past these.
func (t *Table) Next() (Entry, bool) {
	for dropped := 0; t.queue.Len() > 0; dropped++ {
		if top := t.queue.Top(); t.current(top) || dropped == staleMax {
			return top, true
		}
		t.queue.Pop()
	}
	return Entry{}, false
}

// current reports whether an entry of the queue is not stale.
func (t *Table) current(e Entry) bool {
	due, ok := t.DueOf(e.Seq)
	return ok && due == e.Due
}

// Due returns the schedules that are due at now, ordered by sequence. If there are more than limit, it returns the most overdue.
// After a bulk removal it may return fewer; see Next.
func (t *Table) Due(now int64, limit int) []Entry {
	var due []Entry
	for next, ok := t.Next(); ok && next.Due <= now && len(due) < limit && t.current(next); next, ok = t.Next() {
		t.queue.Pop()
		if len(due) == 0 || due[len(due)-1] != next { // setting the same due time again queues it twice
			due = append(due, next)
		}
	}
	for _, e := range due {
		t.queue.Push(e)
	}
	slices.SortFunc(due, func(a, b Entry) int { return cmp.Compare(a.Seq, b.Seq) })
	return due
}

// Digest returns a hash of the schedules.
func (t *Table) Digest() Sum { return t.sum }

// Sections appends the IDs of the table's checkpoint sections in ascending order.
func (t *Table) Sections(dst []uint64) []uint64 {
	return section.AppendIDs(dst, section.Schedules, &t.seqs, chunkLen)
}

// AppendSection appends a chunk and reports whether it exists. The layout is the count, and for each schedule its sequence delta
// and due time.
func (t *Table) AppendSection(dst []byte, chunk uint64) ([]byte, bool) {
	first, end := chunk*chunkLen, (chunk+1)*chunkLen
	count := t.seqs.CountRange(first, end-1)
	dst = binary.AppendUvarint(dst, count)
	before := first
	for seq, ok := t.seqs.Next(first); ok && seq < end; seq, ok = t.seqs.Next(seq + 1) {
		dst = binary.AppendVarint(binary.AppendUvarint(dst, seq-before), t.slots[seq].due)
		before = seq
	}
	return dst, count > 0
}

// ReadSection decodes the output of AppendSection and appends the entries to dst. Malformed input fails r.
func ReadSection(dst []Entry, r *fields.Reader, chunk uint64) []Entry {
	seq := chunk * chunkLen
	for range r.Count() {
		seq += r.Uvarint()
		dst = append(dst, Entry{seq, r.Varint()})
		if seq/chunkLen != chunk {
			r.Fail()
			break
		}
	}
	return dst
}
