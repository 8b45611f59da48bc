package index

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const wordBytes = wordBits / 8

// column holds numbers in as few bits as their differences need: each is base + difference<<shift, with a difference of width bits.
//
// The differences are bit-sliced. Each group of 64 takes width words, of which the first holds their lowest bits, and so on. So one
// instruction compares a bit of 64 numbers, and a search costs far less than reading them.
type column struct {
	base         uint64
	shift, width int
	words        []byte // little-endian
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

// bytes returns the length of the words for n numbers.
func (c *column) bytes(n int) int { return wordsFor(n) * c.width * wordBytes }

func wordsFor(bits int) int { return (bits + wordBits - 1) / wordBits }

// appendWords appends the words for the values from which the column was made.
func (c *column) appendWords(dst []byte, values []uint64) []byte {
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

func (c *column) groupWords(group int) []byte {
	size := c.width * wordBytes
	return c.words[group*size:][:size]
}

// at returns number i.
func (c *column) at(i int) uint64 {
	difference, bit := uint64(0), uint(i)%wordBits
	for words := c.groupWords(i / wordBits); len(words) >= wordBytes; words = words[:len(words)-wordBytes] {
		difference = difference<<1 | binary.LittleEndian.Uint64(words[len(words)-wordBytes:])>>bit&1
	}
	return c.base + difference<<c.shift
}

// readGroup reads the 64 numbers of a group, much faster than at does.
func (c *column) readGroup(group int, into *[wordBits]uint64) {
	clear(into[:])
	if c.width > 0 {
		words := c.groupWords(group)
		for i := range c.width {
			into[i] = binary.LittleEndian.Uint64(words[i*wordBytes:])
		}
		transpose(into)
	}
	for i, difference := range into {
		into[i] = c.base + difference<<c.shift
	}
}

// equal returns those of the candidates, one bit for each number of a group, that have a value. The numbers must have 32 bits.
func (c *column) equal(group int, value uint32, candidates uint64) uint64 {
	difference := uint64(value - uint32(c.base))
	if difference&(1<<c.shift-1) != 0 || difference>>(c.shift+c.width) != 0 {
		return 0
	}
	difference >>= c.shift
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
