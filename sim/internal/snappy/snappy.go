// Package snappy is the block encoder of simulated runs. The encoder of real servers, s2.Encode, gives other bytes in assembly than in
// WebAssembly, but a seed must be the same run on every processor.
package snappy

import (
	"encoding/binary"
	"slices"
)

// The low two bits of an element's first byte give its kind. The other six give its length less 1.
const (
	tagLiteral = 0
	// tagCopy is followed by an offset of two bytes.
	tagCopy = 2
	// tagLongLiteral is followed by the length less 1, in four bytes.
	tagLongLiteral = 63<<2 | tagLiteral

	shortLiteralBytesMax = 60
	copyBytesMax         = 64
	offsetMax            = 1<<16 - 1
	// matchBytesMin is the length from which a copy pays for itself and for the head of the literal before it.
	matchBytesMin = 8
	tableBits     = 11
)

// Encode returns src as a Snappy block, which is also an S2 block. Like s2.Encode, it overwrites dst if that is large enough.
func Encode(dst, src []byte) []byte {
	dst = binary.AppendUvarint(slices.Grow(dst[:0], len(src)), uint64(len(src)))
	var seen [1 << tableBits]uint32 // by the hash of matchBytesMin bytes, where they were last
	written := 0
	for at := 0; at+matchBytesMin <= len(src); {
		word := binary.LittleEndian.Uint64(src[at:])
		slot := &seen[word*0x9e3779b97f4a7c15>>(64-tableBits)]
		offset := at - int(*slot)
		*slot = uint32(at)
		if offset == 0 || offset > offsetMax || binary.LittleEndian.Uint64(src[at-offset:]) != word {
			at += 1 + (at-written)>>6 // hurry through data that does not repeat
			continue
		}

		end := at + matchBytesMin
		for end < len(src) && src[end] == src[end-offset] {
			end++
		}
		dst = appendCopies(appendLiteral(dst, src[written:at]), offset, end-at)
		at, written = end, end
	}
	return appendLiteral(dst, src[written:])
}

func appendLiteral(dst, literal []byte) []byte {
	switch n := len(literal); {
	case n == 0:
	case n <= shortLiteralBytesMax:
		dst = append(dst, byte(n-1)<<2|tagLiteral)
	default:
		dst = binary.LittleEndian.AppendUint32(append(dst, tagLongLiteral), uint32(n-1))
	}
	return append(dst, literal...)
}

func appendCopies(dst []byte, offset, length int) []byte {
	for ; length > 0; length -= copyBytesMax {
		dst = binary.LittleEndian.AppendUint16(append(dst, byte(min(length, copyBytesMax)-1)<<2|tagCopy), uint16(offset))
	}
	return dst
}
