package index

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// packedRows are the rows of a page, from position 0 on, as four columns. They are read in place and never changed. The bytes are the same
// in memory and in a checkpoint, so a start decodes nothing. Numbers are little-endian:
//
//	rows      their number (2 bytes)
//	heads     for each column: base (8), shift (1), width (1), offset of its words (2)
//	changes   a bit for each row whose time differs from that of the row before, in words of 64
//	words     of each column
//
// The column of times has one number for each bit of changes, because the messages of one log entry share their time. That of subjects is
// a slicedColumn.
type packedRows []byte

// The columns, in their order.
const (
	timeColumn = iota
	subjectColumn
	sizeColumn
	ttlColumn
	columns
)

const (
	headsOffset   = 2
	headBytes     = 12
	changesOffset = headsOffset + columns*headBytes
	// sizeFlagBits is how far a Size is rotated in its column. As the lowest bits, its flags cost nothing if all rows agree in them.
	sizeFlagBits = 2
)

// appendPacked appends all rows of a page as packedRows. A position that was not written repeats a neighbour, which widens no column.
func (p *page) appendPacked(dst []byte) []byte {
	var values [columns][pageRows]uint64
	var changes bitmap
	times := 0
	r, ttl := p.row(p.plain.first), p.ttl(p.plain.first)
	for i := range p.end {
		if i < p.packedEnd || p.plain.written.has(i) {
			r, ttl = p.row(i), p.ttl(i)
		}
		if times == 0 || values[timeColumn][times-1] != uint64(r.time) {
			changes.set(i)
			values[timeColumn][times] = uint64(r.time)
			times++
		}
		values[subjectColumn][i] = uint64(r.subject)
		values[sizeColumn][i] = uint64(bits.RotateLeft32(uint32(r.size), sizeFlagBits))
		values[ttlColumn][i] = uint64(ttl)
	}
	lengths := [columns]int{times, p.end, p.end, p.end}
	var heads [columns]column
	var offsets [columns + 1]int
	offsets[0] = changesOffset + wordsFor(p.end)*wordBytes
	for i := range heads {
		heads[i] = columnFor(values[i][:lengths[i]])
		offsets[i+1] = offsets[i] + columnBytes(i, heads[i], lengths[i])
	}
	dst = binary.LittleEndian.AppendUint16(slices.Grow(dst, offsets[columns]), uint16(p.end))
	for i, c := range heads {
		dst = append(binary.LittleEndian.AppendUint64(dst, c.base), byte(c.shift), byte(c.width))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(offsets[i]))
	}
	for _, word := range changes[:wordsFor(p.end)] {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	for i, c := range heads {
		if i == subjectColumn {
			dst = (*slicedColumn)(&c).appendWords(dst, values[i][:lengths[i]])
		} else {
			dst = c.appendWords(dst, values[i][:lengths[i]])
		}
	}
	return dst
}

// columnBytes returns the length of the words of column i, which has n numbers.
func columnBytes(i int, c column, n int) int {
	if i == subjectColumn {
		return (*slicedColumn)(&c).bytes(n)
	}
	return c.bytes(n)
}

// valid reports whether arbitrary bytes can be read as packedRows.
func (k packedRows) valid() bool {
	if len(k) < changesOffset || k.len() == 0 || k.len() > pageRows {
		return false
	}
	offset := changesOffset + wordsFor(k.len())*wordBytes
	if len(k) < offset || k[changesOffset]&1 == 0 {
		return false
	}
	lengths := [columns]int{k.changesThrough(k.len() - 1), k.len(), k.len(), k.len()}
	for i, length := range lengths {
		if k.offset(i) != offset || offset > len(k) {
			return false
		}
		c := k.column(i)
		if c.shift+c.width > 64 || i != timeColumn && (c.shift+c.width > 32 || c.base > math.MaxUint32) {
			return false
		}
		offset += columnBytes(i, c, length)
	}
	return offset == len(k)
}

func (k packedRows) len() int { return int(binary.LittleEndian.Uint16(k)) }

func (k packedRows) head(i int) *[headBytes]byte {
	return (*[headBytes]byte)(k[headsOffset+i*headBytes:])
}

func (k packedRows) offset(i int) int { return int(binary.LittleEndian.Uint16(k.head(i)[10:])) }

func (k packedRows) column(i int) column {
	head := k.head(i)
	return column{base: binary.LittleEndian.Uint64(head[:]), shift: int(head[8]), width: int(head[9]), words: k[k.offset(i):]}
}

func (k packedRows) value(column, index int) uint64 {
	c := k.column(column)
	return c.at(index)
}

// changesThrough returns the number of different times up to and including a row.
func (k packedRows) changesThrough(index int) int {
	words := k[changesOffset:]
	n := 0
	for range index / wordBits {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(words))
		words = words[wordBytes:]
	}
	return n + bits.OnesCount64(binary.LittleEndian.Uint64(words)<<(wordBits-1-index%wordBits))
}

func (k packedRows) time(index int) int64 {
	return int64(k.value(timeColumn, k.changesThrough(index)-1))
}

func (k packedRows) subjects() slicedColumn { return slicedColumn(k.column(subjectColumn)) }

func (k packedRows) subject(index int) uint32 {
	subjects := k.subjects()
	return subjects.at(index)
}

func (k packedRows) size(index int) Size { return sizeOfValue(k.value(sizeColumn, index)) }

func sizeOfValue(v uint64) Size { return Size(bits.RotateLeft32(uint32(v), -sizeFlagBits)) }

// all yields the position and the row of each of the rows, of which nil has none.
func (k packedRows) all(yield func(index int, r row) bool) {
	if k == nil {
		return
	}
	timeOf, subjectOf, sizeOf := k.column(timeColumn), k.subjects(), k.column(sizeColumn)
	var subjects [wordBits]uint32
	var r row
	times := 0
	for index := range k.len() {
		if index%wordBits == 0 {
			subjectOf.readGroup(index/wordBits, &subjects)
		}
		if k[changesOffset+index/8]>>(index%8)&1 != 0 {
			r.time = int64(timeOf.at(times))
			times++
		}
		r.subject, r.size = subjects[index%wordBits], sizeOfValue(sizeOf.at(index))
		if !yield(index, r) {
			return
		}
	}
}

func (k packedRows) ttl(index int) TTL { return TTL(k.value(ttlColumn, index)) }

func (k packedRows) hasTTLs() bool {
	c := k.column(ttlColumn)
	return c.base != 0 || c.width != 0
}
