package once

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"weir/model/fields"
	"weir/spec/assert"
)

// row is what the table remembers of one input. Rows sort by their time and sequence.
type row [columns]uint64

// The columns of a row.
const (
	colTime    = iota // the timestamp of the input
	colSeq            // its sequence in its own stream
	colOutput         // the sequence in the PubAck of its write
	colSubject        // SubjectHash of that write
	columns
)

func (r *row) compare(other *row) int {
	if r[colTime] != other[colTime] {
		return cmp.Compare(r[colTime], other[colTime])
	}
	return cmp.Compare(r[colSeq], other[colSeq])
}

// chunkRowsMax is the number of rows at which a chunk is split in halves.
const chunkRowsMax = 512

// chunk is a sorted run of rows. Neighbouring inputs share the high bytes of their numbers, so a chunk stores those once, and only the low
// bytes of each row. All rows then have the same size, so that a search and an insertion out of order decode no more than a few of them.
//
// For example, 256 inputs that are a millisecond apart differ in 4 bytes of their time, 2 of their sequence and 2 of their output. With 4
// bytes for different subjects, a row takes 12 bytes.
type chunk struct {
	// id is the number of the chunk's section.
	id uint64
	// first is the lowest row. Every row equals it in all but the low widths[c] bytes of each column c.
	first  row
	widths [columns]uint8
	// len(data) == count*c.rowBytes(), and 0 < count <= chunkRowsMax.
	count int
	data  []byte
	// shared is set while a Capture may read data, which must then be copied before it is changed.
	shared bool
}

func (c *chunk) rowBytes() int {
	return int(c.widths[colTime] + c.widths[colSeq] + c.widths[colOutput] + c.widths[colSubject])
}

// load returns the value of a column whose low bytes begin at an offset in data.
func (c *chunk) load(offset, col int) uint64 {
	width := uint(c.widths[col])
	var low uint64
	if data := c.data[offset:]; len(data) >= 8 {
		low = binary.BigEndian.Uint64(data) >> (64 - 8*width)
	} else {
		for _, b := range data[:width] {
			low = low<<8 | uint64(b)
		}
	}
	return c.first[col]>>(8*width)<<(8*width) | low
}

// at returns the row at an index.
func (c *chunk) at(index int) (r row) {
	offset := index * c.rowBytes()
	for col := range r {
		r[col] = c.load(offset, col)
		offset += int(c.widths[col])
	}
	return r
}

// put overwrites the row at an index with one that fits the widths.
func (c *chunk) put(index int, r *row) {
	var packed [8 * columns]byte
	size := uint(0)
	for col, value := range r {
		width := uint(c.widths[col])
		binary.BigEndian.PutUint64(packed[size:], value<<(64-8*width))
		size += width
	}
	copy(c.data[index*int(size):], packed[:size])
}

// search returns the index of the first row that is not lower than r, and whether it is of the same input.
func (c *chunk) search(r *row) (index int, found bool) {
	size := c.rowBytes()
	// Most inputs are the newest, so the last row is tried first.
	low, high, probe := 0, c.count, c.count-1
	for ; low < high; probe = (low + high) / 2 {
		order := cmp.Compare(c.load(probe*size, colTime), r[colTime])
		if order == 0 {
			order = cmp.Compare(c.load(probe*size+int(c.widths[colTime]), colSeq), r[colSeq])
		}
		switch {
		case order == 0:
			return probe, true
		case order < 0:
			low = probe + 1
		default:
			high = probe
		}
	}
	return low, false
}

// widthsWith returns the widths that the chunk needs to hold r too.
func (c *chunk) widthsWith(r *row) [columns]uint8 {
	widths := c.widths
	for col := range widths {
		widths[col] = max(widths[col], uint8(bits.Len64(r[col]^c.first[col])+7)/8)
	}
	return widths
}

// appendRows appends all rows.
func (c *chunk) appendRows(dst []row) []row {
	for i := range c.count {
		dst = append(dst, c.at(i))
	}
	return dst
}

// fill replaces the rows by sorted ones, and leaves room for spare further rows.
func (c *chunk) fill(rows []row, spare int) {
	assert.True(len(rows) > 0 && len(rows) <= chunkRowsMax, "a chunk has a bounded number of rows", uint64(len(rows)))
	*c = chunk{id: c.id, first: rows[0], count: len(rows)}
	// farthest differs from the first row in every bit in which any row does.
	farthest := c.first
	for col, first := range c.first {
		var differing uint64
		for i := range rows {
			differing |= rows[i][col] ^ first
		}
		farthest[col] ^= differing
	}
	c.widths = c.widthsWith(&farthest)
	c.data = make([]byte, len(rows)*c.rowBytes(), (len(rows)+spare)*c.rowBytes())
	for i := range rows {
		c.put(i, &rows[i])
	}
}

// insert adds a row at the index that search has returned.
func (c *chunk) insert(index int, r *row) {
	// Most chunks never get another row, or only a few late ones, so they grow by less than append would.
	spare := c.count/8 + 1
	if c.widthsWith(r) != c.widths {
		c.widen(index, r, spare)
		return
	}

	size := c.rowBytes()
	if c.shared || cap(c.data)-len(c.data) < size {
		c.data, c.shared = append(slices.Grow([]byte(nil), len(c.data)+spare*size), c.data...), false
	}
	c.data = c.data[:len(c.data)+size]
	copy(c.data[(index+1)*size:], c.data[index*size:])
	c.put(index, r)
	c.count++
	if index == 0 {
		c.first = *r
	}
}

// widen is insert for a row that does not fit the widths.
func (c *chunk) widen(index int, r *row, spare int) {
	var buffer [chunkRowsMax]row
	c.fill(slices.Insert(c.appendRows(buffer[:0]), index, *r), spare)
}

// split moves the upper half of the rows to an empty chunk, which gets room for spare further rows.
func (c *chunk) split(upper *chunk, spare int) {
	var buffer [chunkRowsMax]row
	rows := c.appendRows(buffer[:0])
	upper.fill(rows[len(rows)/2:], spare)
	c.fill(rows[:len(rows)/2], 0)
}

// dropFirst removes the lowest row. The caller discards a chunk that is then empty.
func (c *chunk) dropFirst() {
	c.data = c.data[c.rowBytes():]
	if c.count--; c.count > 0 {
		c.first = c.at(0)
	}
}

// append appends the number of rows, then for each column its width and its value in the first row, and then the low bytes of all rows.
func (c *chunk) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(c.count))
	for col, width := range c.widths {
		dst = binary.AppendUvarint(append(dst, width), c.first[col])
	}
	return append(dst, c.data...)
}

// readChunk decodes the output of append, and fails r unless the rows ascend. The chunk aliases the input.
func readChunk(r *fields.Reader) (c chunk) {
	count := r.Uvarint()
	for col := range c.widths {
		if c.widths[col], c.first[col] = r.Byte(), r.Uvarint(); c.widths[col] > 8 {
			r.Fail()
		}
	}
	if count == 0 || count >= chunkRowsMax {
		r.Fail()
	}
	c.count, c.data = int(count), r.Take(count*uint64(c.rowBytes()))
	if r.Failed() || c.at(0) != c.first {
		r.Fail()
		return chunk{}
	}

	previous := c.first
	for i := 1; i < c.count; i++ {
		next := c.at(i)
		if previous.compare(&next) >= 0 {
			r.Fail()
			return chunk{}
		}
		previous = next
	}
	return c
}
