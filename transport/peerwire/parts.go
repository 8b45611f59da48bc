package peerwire

import (
	"encoding/binary"
	"hash/crc32"
)

// Parts is one frame whose payload has not been copied: the frame is the concatenation of the slices. Its checksum is missing until Seal.
// So the time that it takes to make and to queue the frame does not depend on its size.
//
// The first slice belongs to the frame and has all that precedes the payload, so KindOf and GroupOf can read it. The others are shared,
// and nobody may modify them or use them as buffers.
type Parts [][]byte

// InParts returns the frame f with the concatenation of immutable slices as its payload. It returns nil if that exceeds FrameBytesMax.
func InParts(f *Frame, payload [][]byte) Parts {
	const usualHeadBytes = 32
	head := appendBody(Begin(make([]byte, 0, usualHeadBytes), f.Kind), f)
	p := append(append(make(Parts, 0, 1+len(payload)), head), payload...)

	length := -HeadBytes
	for _, part := range p {
		length += len(part)
	}
	if length > FrameBytesMax {
		return nil
	}
	binary.LittleEndian.PutUint32(head, uint32(length))
	return p
}

// Len returns the size of the whole frame.
func (p Parts) Len() int { return HeadBytes + int(binary.LittleEndian.Uint32(p[0])) }

// Seal sets the checksum.
func (p Parts) Seal() {
	sum := crc32.Checksum(p[0][HeadBytes:], castagnoli)
	for _, part := range p[1:] {
		sum = crc32.Update(sum, castagnoli, part)
	}
	binary.LittleEndian.PutUint32(p[0][4:], sum)
}
