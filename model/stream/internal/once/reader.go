package once

import (
	"encoding/binary"
	"sort"

	"weir/model/fields"
	"weir/model/stream/internal/digest"
)

// The number of a section is that of its reader, followed by serialBits that number the reader's chunks from 1. With 0 in these bits, the
// section is that of the reader itself.
const (
	serialBits = 40
	serialMask = 1<<serialBits - 1
)

// reader holds the inputs of one consumer under one label.
type reader struct {
	// name is made by appendName, and nameHash is its digest.
	name     string
	nameHash uint64
	// number counts the readers in the order in which the table has got to know them, from 0.
	number uint64
	// chunks ascend, and hold count rows together. serial is that of the newest chunk.
	chunks []*chunk
	count  int
	serial uint64
	// forgotten covers every input that has been removed from chunks.
	forgotten horizon
	// rank is the place in Table.largest.
	rank int
}

// horizon is the highest time and the highest sequence among forgotten inputs. The two may stem from different inputs, because a stream
// that is created again starts with low sequences, and a clock can go back.
type horizon struct {
	reached   bool
	time, seq uint64
}

// covers reports whether an input may be one of the forgotten ones.
func (h horizon) covers(r *row) bool { return h.reached && r[colTime] <= h.time && r[colSeq] <= h.seq }

func (h horizon) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(fields.AppendBool(dst, h.reached), h.time), h.seq)
}

func readHorizon(r *fields.Reader) horizon {
	return horizon{reached: r.Bool(), time: r.Uvarint(), seq: r.Uvarint()}
}

// section returns the number of the reader's own section.
func (r *reader) section() uint64 { return r.number << serialBits }

// place returns the index of the chunk in which a row belongs. The reader must have a chunk.
func (r *reader) place(input *row) int {
	last := len(r.chunks) - 1
	if r.chunks[last].first.compare(input) <= 0 {
		return last
	}
	above := sort.Search(last, func(i int) bool { return r.chunks[i].first.compare(input) > 0 })
	return max(above-1, 0)
}

// find returns the remembered row with the time and sequence of an input.
func (r *reader) find(input *row) (_ row, found bool) {
	if r.count == 0 {
		return row{}, false
	}
	c := r.chunks[r.place(input)]
	index, found := c.search(input)
	if !found {
		return row{}, false
	}
	return c.at(index), true
}

// hash returns the digest of the reader without its rows.
func (r *reader) hash() uint64 {
	h := digest.Mix(r.nameHash, r.number)
	if r.forgotten.reached {
		h = digest.Mix(digest.Mix(h, r.forgotten.time), r.forgotten.seq)
	}
	return h
}

// hashRow returns the digest of one of the reader's rows.
func (r *reader) hashRow(input *row) uint64 {
	h := r.nameHash
	for _, value := range input {
		h = digest.Mix(h, value)
	}
	return h
}

// bySize is a heap.Interface with the reader that has the most inputs on top. Of equal ones, that is the oldest.
type bySize []*reader

// Len implements heap.Interface.
func (s bySize) Len() int { return len(s) }

// Less implements heap.Interface.
func (s bySize) Less(i, j int) bool {
	return s[i].count > s[j].count || s[i].count == s[j].count && s[i].number < s[j].number
}

// Swap implements heap.Interface.
func (s bySize) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	s[i].rank, s[j].rank = i, j
}

// Push implements heap.Interface.
func (s *bySize) Push(x any) {
	r := x.(*reader)
	r.rank = len(*s)
	*s = append(*s, r)
}

// Pop implements heap.Interface.
func (s *bySize) Pop() any {
	last := (*s)[len(*s)-1]
	*s = (*s)[:len(*s)-1]
	return last
}
