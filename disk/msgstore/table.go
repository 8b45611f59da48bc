package msgstore

import (
	"encoding/binary"
	"slices"

	"weir/disk/record"
	"weir/model/seqset"
	"weir/spec/assert"
)

// blockBytesMax is the largest block size that places can address.
const blockBytesMax = 1 << 31

// table says which sequences a block covers and where their messages lie, removed ones included. Entries ascend by sequence and by place,
// and never change once they are there. In a packed block an entry stands for a run, and has the sequence of its first message.
type table struct {
	first uint64
	// places are the offsets of the messages; 0 for a sequence that never had a message.
	places []uint32
	// seqs are the sequences of the entries relative to first. nil means that entry i is the sequence first+i. It is used
	// where few sequences of a range live on.
	seqs []uint32
}

func (t *table) count() int { return len(t.places) }

func (t *table) seqAt(i int) uint64 {
	if t.seqs == nil {
		return t.first + uint64(i)
	}
	return t.first + uint64(t.seqs[i])
}

// seqsSum is a checksum of the sequences that the table lists.
func (t *table) seqsSum() uint32 { return sumOf(t.seqs) }

func sumOf(relativeSeqs []uint32) uint32 {
	bytes := make([]byte, 0, 4*len(relativeSeqs))
	for _, seq := range relativeSeqs {
		bytes = binary.LittleEndian.AppendUint32(bytes, seq)
	}
	return record.Checksum(0, bytes)
}

// listed returns the sequences of a sparse table, and nil for a dense one.
func (t *table) listed() *seqset.Set {
	if t.seqs == nil {
		return nil
	}
	set := new(seqset.Set)
	for i := range t.seqs {
		set.Add(t.seqAt(i))
	}
	return set
}

// last is the last sequence that the table covers. The table must not be empty.
func (t *table) last() uint64 { return t.seqAt(t.count() - 1) }

// from returns the first entry with a sequence of at least seq.
func (t *table) from(seq uint64) int {
	if seq <= t.first {
		return 0
	}
	if t.seqs == nil {
		return int(min(seq-t.first, uint64(t.count())))
	}
	if seq-t.first > 1<<32-1 {
		return t.count()
	}
	i, _ := slices.BinarySearch(t.seqs, uint32(seq-t.first))
	return i
}

// entryOf returns the entry of a message.
func (t *table) entryOf(seq uint64) (int, bool) {
	i := t.from(seq)
	return i, i < t.count() && t.seqAt(i) == seq && t.places[i] != 0
}

// sizeAt returns the size of the message of an entry in a block whose messages end at size.
func (t *table) sizeAt(i, size int) int {
	for _, next := range t.places[i+1:] {
		if next != 0 {
			return int(next - t.places[i])
		}
	}
	return size - int(t.places[i])
}

// locAt returns the place of the message of an entry.
func (t *table) locAt(i int, id BlockID, size int) Loc {
	return Loc{Block: id, Offset: t.places[i], Size: uint32(t.sizeAt(i, size)), Seq: t.seqAt(i)}
}

// put appends an entry; the sequence is higher than all before.
func (t *table) put(seq uint64, place int) {
	assert.True(seq >= t.first && seq-t.first < 1<<32, "a sequence is near the first of its block", seq, t.first)
	t.seqs = append(t.seqs, uint32(seq-t.first))
	t.places = append(t.places, uint32(place))
}

// shrink makes a table built by put dense, if holes take less space than explicit sequences. It must begin with its first sequence.
func (t *table) shrink() {
	span := t.last() - t.first + 1
	if span > 2*uint64(t.count()) {
		t.seqs, t.places = slices.Clip(t.seqs), slices.Clip(t.places)
		return
	}
	places := make([]uint32, span)
	for i, rel := range t.seqs {
		places[rel] = t.places[i]
	}
	t.places, t.seqs = places, nil
}

// thin makes a table sparse, if explicit sequences take less space than holes.
func (t *table) thin() {
	if t.count() > 2*t.messages() {
		*t = t.sparse()
	}
}

// messages returns the number of entries that are not holes.
func (t *table) messages() (count int) {
	for _, place := range t.places {
		if place != 0 {
			count++
		}
	}
	return count
}

// sparse returns a copy that lists its sequences.
func (t *table) sparse() table {
	messages := t.messages()
	kept := table{first: t.first, places: make([]uint32, 0, messages), seqs: make([]uint32, 0, messages)}
	for i, place := range t.places {
		if place != 0 {
			kept.put(t.seqAt(i), int(place))
		}
	}
	return kept
}

// measure returns the usage of the live messages of a block whose messages end at size.
func (t *table) measure(live *seqset.Set, size int) (u usage) {
	live.Ranges(func(first, last uint64) bool {
		for i := t.from(first); i < t.count() && t.seqAt(i) <= last; i++ {
			if t.places[i] != 0 {
				u.add(t.sizeAt(i, size))
			}
		}
		return true
	})
	return u
}
