package counter

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/seqset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// chunkLen is the number of sequences in one checkpoint section. It is small because a value can list many sources.
const chunkLen = 64

// Table holds the value of every message of a counter stream. In other streams it is empty.
type Table struct {
	values map[uint64]Value
	// garbage holds the sequences that RemoveAll has removed and that are still in values.
	garbage seqset.Set
	sum     uint64
	dirty   *section.Dirty
}

// NewTable returns an empty table.
func NewTable(dirty *section.Dirty) Table { return Table{dirty: dirty} }

// Len returns the number of values.
func (t *Table) Len() int { return len(t.values) - int(t.garbage.Len()) }

// Get returns the value of the message at seq.
func (t *Table) Get(seq uint64) (Value, bool) {
	if t.garbage.Len() > 0 && t.garbage.Contains(seq) {
		return Value{}, false
	}
	v, ok := t.values[seq]
	return v, ok
}

// Insert records the value of a new message.
func (t *Table) Insert(seq uint64, v Value) {
	if t.values == nil {
		t.values = make(map[uint64]Value)
	}
	t.values[seq] = v
	t.sum += hash(seq, v)
	t.dirty.Add(section.Counters | seq/chunkLen)
}

// Remove drops the value of a message, if it has one.
func (t *Table) Remove(seq uint64) {
	if v, ok := t.Get(seq); ok {
		delete(t.values, seq)
		t.sum -= hash(seq, v)
		t.dirty.Add(section.Counters | seq/chunkLen)
	}
}

// Share returns the part of Digest that belongs to a message.
func (t *Table) Share(seq uint64) uint64 {
	if v, ok := t.Get(seq); ok {
		return hash(seq, v)
	}
	return 0
}

// RemoveAll drops the values of existing messages, given the sum of their shares. Reclaim releases the memory.
func (t *Table) RemoveAll(gone *seqset.Set, shares uint64) {
	if t.Len() > 0 {
		t.garbage.Unite(gone)
		t.sum -= shares
		t.dirty.AddAll(section.AppendIDs(nil, section.Counters, gone, chunkLen))
	}
}

// Reclaimable reports whether Reclaim has work.
func (t *Table) Reclaimable() bool { return t.garbage.Len() > 0 }

// Reclaim releases removed values until the budget is spent.
func (t *Table) Reclaim(budget *int) {
	t.garbage.Drain(budget, func(seq uint64) int {
		delete(t.values, seq)
		return 2
	})
}

// Digest returns a hash of the values.
func (t *Table) Digest() uint64 { return t.sum }

func hash(seq uint64, v Value) uint64 {
	return digest.Mix(digest.Mix(seq, digest.Text(v.Total)), digest.Text(v.Sources)^digest.Salt)
}

// Sections appends the IDs of the table's checkpoint sections in ascending order. live holds the stream's messages.
func (t *Table) Sections(dst []uint64, live *seqset.Set) []uint64 {
	if t.Len() == 0 {
		return dst
	}
	return section.AppendIDs(dst, section.Counters, live, chunkLen)
}

// AppendSection appends a chunk and reports whether it exists. The layout is the count, and for each value its sequence delta,
// total and sources.
func (t *Table) AppendSection(dst []byte, chunk uint64) ([]byte, bool) {
	first, count := chunk*chunkLen, uint64(0)
	for seq := first; seq < first+chunkLen; seq++ {
		if _, ok := t.Get(seq); ok {
			count++
		}
	}
	dst = binary.AppendUvarint(dst, count)
	before := first
	for seq := first; seq < first+chunkLen; seq++ {
		if v, ok := t.Get(seq); ok {
			dst = binary.AppendUvarint(dst, seq-before)
			dst = fields.AppendText(fields.AppendText(dst, v.Total), v.Sources)
			before = seq
		}
	}
	return dst, count > 0
}

// ReadSection decodes the output of AppendSection into the table. Malformed input fails r.
func (t *Table) ReadSection(r *fields.Reader, chunk uint64) {
	seq := chunk * chunkLen
	for range r.Count() {
		seq += r.Uvarint()
		if _, taken := t.values[seq]; taken || seq/chunkLen != chunk {
			r.Fail()
			return
		}
		t.Insert(seq, Value{Total: string(r.Bytes()), Sources: string(r.Bytes())})
	}
}
