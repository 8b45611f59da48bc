package record

import (
	"encoding/binary"

	"weir/spec/splitmix"
)

// Frames of version 1 have a header of 16 bytes: its CRC-32C, the length, the type (4 bytes each), the CRC-32C of the payload. The
// first checksum starts from a value that depends on the segment and the offset. Anyone can compute it.

// OldKey returns the key of a file that was written in version 1, for reading only.
func OldKey(segment uint64) *Key { return &Key{old: true, segment: segment} }

// Old reports whether the key is one of version 1.
func (k *Key) Old() bool { return k.old }

const oldHeaderBytes = 16

// Seed returns the value that checksums of version 1 start from at the place.
func (p Place) Seed() uint32 {
	return uint32(splitmix.Mix(p.Segment*splitmix.Gamma + uint64(p.Offset)))
}

// parseOld checks and reads the header at data[0].
func parseOld(data []byte, at Place) (header, bool) {
	if len(data) < oldHeaderBytes {
		return header{}, false
	}
	kind, length := binary.LittleEndian.Uint32(data[8:]), binary.LittleEndian.Uint32(data[4:])
	if kind == 0 || kind > 0xff || length > PayloadBytesMax {
		return header{}, false
	}
	if Checksum(at.Seed(), data[4:oldHeaderBytes]) != binary.LittleEndian.Uint32(data) {
		return header{}, false
	}
	return header{Type(kind), int(length), uint64(binary.LittleEndian.Uint32(data[12:]))}, true
}
