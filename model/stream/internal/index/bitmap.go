package index

import (
	"encoding/binary"
	"math/bits"

	"weir/model/fields"
)

const (
	wordBits  = 64
	pageWords = pageRows / wordBits
)

// bitmap has one bit for each position of a page.
type bitmap [pageWords]uint64

// fullBitmap has all bits set. Many pages share it, so it must not be changed.
var fullBitmap = func() *bitmap {
	full := new(bitmap)
	full.setRange(0, pageRows-1)
	return full
}()

func (b *bitmap) has(index int) bool { return b[index/wordBits]&(1<<(index%wordBits)) != 0 }

func (b *bitmap) set(index int) { b[index/wordBits] |= 1 << (index % wordBits) }

func (b *bitmap) unset(index int) { b[index/wordBits] &^= 1 << (index % wordBits) }

// setRange sets the bits [lo, hi].
func (b *bitmap) setRange(lo, hi int) {
	for word := lo / wordBits; word <= hi/wordBits; word++ {
		b[word] |= wordMask(uint64(word*wordBits), uint64(lo), uint64(hi))
	}
}

// wordMask returns the part of [lo, hi] in the word that begins at first. They must overlap.
func wordMask(first, lo, hi uint64) uint64 {
	mask := ^uint64(0)
	if lo > first {
		mask <<= lo - first
	}
	if hi-first < wordBits-1 {
		mask &= 1<<(hi-first+1) - 1
	}
	return mask
}

// without returns the bits of b that other lacks.
func (b *bitmap) without(other *bitmap) (rest bitmap) {
	for i := range b {
		rest[i] = b[i] &^ other[i]
	}
	return rest
}

func (b *bitmap) count() (n int) {
	for _, word := range b {
		n += bits.OnesCount64(word)
	}
	return n
}

// rank returns the number of set bits below a position.
func (b *bitmap) rank(index int) int {
	n := bits.OnesCount64(b[index/wordBits] & (1<<(index%wordBits) - 1))
	for _, word := range b[:index/wordBits] {
		n += bits.OnesCount64(word)
	}
	return n
}

// all yields the positions of the set bits in ascending order.
func (b *bitmap) all(yield func(index int) bool) {
	for i, word := range b {
		for ; word != 0; word &= word - 1 {
			if !yield(i*wordBits + bits.TrailingZeros64(word)) {
				return
			}
		}
	}
}

// next returns the first set bit at or after a position.
func (b *bitmap) next(from int) (index int, found bool) {
	for i := from / wordBits; i < pageWords; i++ {
		if word := b[i] & wordMask(uint64(i*wordBits), uint64(from), pageRows-1); word != 0 {
			return i*wordBits + bits.TrailingZeros64(word), true
		}
	}
	return 0, false
}

// bounds returns the first and the last set bit. There must be one.
func (b *bitmap) bounds() (lo, hi int) {
	i, j := 0, len(b)-1
	for b[i] == 0 {
		i++
	}
	for b[j] == 0 {
		j--
	}
	return i*wordBits + bits.TrailingZeros64(b[i]), j*wordBits + bits.Len64(b[j]) - 1
}

// The encodings of a bitmap.
const (
	bitmapEmpty byte = iota
	bitmapFull
	bitmapRun   // the bits [lo, hi], as two uvarints
	bitmapWords // 16 little-endian words, lowest bit first
)

func (b *bitmap) append(dst []byte) []byte {
	count := b.count()
	switch count {
	case 0:
		return append(dst, bitmapEmpty)
	case pageRows:
		return append(dst, bitmapFull)
	}
	lo, hi := b.bounds()
	if count == hi-lo+1 {
		dst = binary.AppendUvarint(append(dst, bitmapRun), uint64(lo))
		return binary.AppendUvarint(dst, uint64(hi))
	}
	dst = append(dst, bitmapWords)
	for _, word := range b {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

// read decodes the output of append into an empty bitmap, and returns the number of its bits.
func (b *bitmap) read(r *fields.Reader) (count int) {
	switch form := r.Byte(); form {
	case bitmapEmpty:
		return 0
	case bitmapFull:
		*b = *fullBitmap
		return pageRows
	case bitmapRun:
		lo, hi := r.Uvarint(), r.Uvarint()
		if lo > hi || hi >= pageRows {
			r.Fail()
			break
		}
		b.setRange(int(lo), int(hi))
	case bitmapWords:
		for i := range b {
			b[i] = r.Fixed64()
		}
	default:
		r.Fail()
	}
	return b.count()
}
