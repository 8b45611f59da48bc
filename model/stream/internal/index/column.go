package index

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const wordBytes = wordBits / 8

// column holds numbers in as few bits as their differences need: each is base + difference<<shift, with a difference of width bits. The
// differences follow each other in little-endian words, lowest bit first.
type column struct {
	base         uint64
	shift, width int
	words        []byte
}

// columnFor returns the narrowest column, without words, that can hold the values. There must be at least one.
func columnFor(values []uint64) column {
	base, differences := slices.Min(values), uint64(0)
	for _, v := range values {
		differences |= v - base
	}
	if differences == 0 {
		return column{base: base}
	}
	shift := bits.TrailingZeros64(differences)
	return column{base: base, shift: shift, width: bits.Len64(differences) - shift}
}

func wordsFor(bits int) int { return (bits + wordBits - 1) / wordBits }

// bytes returns the length of the words for n numbers.
func (c *column) bytes(n int) int { return wordsFor(n*c.width) * wordBytes }

// appendWords appends the words for the values from which the column was made.
func (c *column) appendWords(dst []byte, values []uint64) []byte {
	if c.width == 0 {
		return dst
	}
	word, used := uint64(0), 0
	for _, v := range values {
		difference := (v - c.base) >> c.shift
		word |= difference << used
		used += c.width
		if used >= wordBits {
			dst = binary.LittleEndian.AppendUint64(dst, word)
			used -= wordBits
			word = difference >> (c.width - used)
		}
	}
	if used > 0 {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

// at returns number i.
func (c *column) at(i int) uint64 {
	if c.width == 0 {
		return c.base
	}
	width := uint(c.width)
	word, bit := uint(i)*width/wordBits, uint(i)*width%wordBits
	difference := binary.LittleEndian.Uint64(c.words[word*wordBytes:]) >> bit
	if bit+width > wordBits {
		difference |= binary.LittleEndian.Uint64(c.words[(word+1)*wordBytes:]) << (wordBits - bit)
	}
	return c.base + difference&(1<<width-1)<<uint(c.shift)
}

// slicedColumn is a column of 32-bit numbers whose differences are bit-sliced: each group of 64 takes width words, of which the first holds
// their lowest bits, and so on. One instruction then compares a bit of 64 numbers, so a search costs far less than reading them.
type slicedColumn column

func (c *slicedColumn) bytes(n int) int { return wordsFor(n) * c.width * wordBytes }

func (c *slicedColumn) appendWords(dst []byte, values []uint64) []byte {
	if c.width == 0 {
		return dst
	}
	for group := range slices.Chunk(values, wordBits) {
		var matrix [wordBits]uint64
		for i, v := range group {
			matrix[i] = (v - c.base) >> c.shift
		}
		transpose(&matrix)
		for _, word := range matrix[:c.width] {
			dst = binary.LittleEndian.AppendUint64(dst, word)
		}
	}
	return dst
}

func (c *slicedColumn) groupWords(group int) []byte {
	size := c.width * wordBytes
	return c.words[group*size:][:size]
}

func (c *slicedColumn) at(i int) uint32 {
	words, bit := c.groupWords(i/wordBits), uint(i)%wordBits
	difference := uint32(0)
	for at := len(words) - wordBytes + int(bit/8); at >= 0; at -= wordBytes {
		difference = difference<<1 | uint32(words[at]>>(bit%8)&1)
	}
	return uint32(c.base) + difference<<uint(c.shift)
}

// readGroup reads the 64 numbers of a group, faster than at does.
func (c *slicedColumn) readGroup(group int, into *[wordBits]uint32) {
	var matrix [wordBits]uint64
	if c.width > 0 {
		words := c.groupWords(group)
		for i := range c.width {
			matrix[i] = binary.LittleEndian.Uint64(words[i*wordBytes:])
		}
		transpose(&matrix)
	}
	for i := range into {
		into[i] = uint32(c.base + matrix[i]<<uint(c.shift))
	}
}

// equal returns those of the candidates, one bit for each number of a group, that have a value.
func (c *slicedColumn) equal(group int, value uint32, candidates uint64) uint64 {
	difference := uint64(value - uint32(c.base))
	if difference&(1<<uint(c.shift)-1) != 0 || difference>>uint(c.shift+c.width) != 0 {
		return 0
	}
	difference >>= uint(c.shift)
	for words := c.groupWords(group); len(words) >= wordBytes; words = words[wordBytes:] {
		candidates &= binary.LittleEndian.Uint64(words) ^ (difference&1 - 1) // the word, or its complement if the bit is 0
		difference >>= 1
	}
	return candidates
}

// transpose exchanges bit j of word i with bit i of word j, by swapping ever smaller blocks across the diagonal.
func transpose(matrix *[wordBits]uint64) {
	mask := uint64(1)<<(wordBits/2) - 1
	for size := uint(wordBits / 2); size > 0; size /= 2 {
		for i := uint(0); i < wordBits; i = (i + size + 1) &^ size {
			upper, lower := &matrix[i], &matrix[(i+size)%wordBits]
			differing := (*upper>>(size%wordBits) ^ *lower) & mask
			*upper ^= differing << (size % wordBits)
			*lower ^= differing
		}
		mask ^= mask << (size / 2)
	}
}
