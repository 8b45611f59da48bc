// Package record frames bytes on disk, so that a reader can tell a whole frame from a torn one, from a damaged one, and from
// bytes that only look like one.
//
//	 0         8         16       20     24
//	+---------+---------+--------+------+=========+-----+
//	| header  | payload | length | type | payload | pad |
//	| sum     | sum     |        |      |         |     |
//	+---------+---------+--------+------+=========+-----+
//
// Numbers are little-endian. Frames start at multiples of 8 bytes, after the preamble of the file (AppendPreamble). The header
// sum covers the offset of the frame in its file and the 16 bytes that follow it. The two sums let a reader step over a frame
// whose payload alone is damaged, and search a region for frames cheaply.
//
// # Forgery
//
// Payloads hold unmodified client data. A client that knows this code and the file's layout can place a forged frame where a reader looks
// for one: after the end of a log, in a recycled file, or inside a frame torn by a power loss. The forgery is rejected because both sums
// depend on a Key, which is derived from the file's random secret and its purpose:
//
//   - The header sum of any given header is, over the keys, uniformly distributed (combine). No client ever sees a sum, so
//     a made-up header, one that another use of the file left behind, or one at another offset passes with a chance of 2^-64.
//   - When sectors of a payload are replaced by other bytes, whatever these are and whoever chose them, the payload sum
//     stays the same with a chance of less than 2^-60 (UMAC's NH, in a tree of six levels, each with a key of its own).
//
// A checksum without a key, such as a CRC, gives the second property against chance only: a client can choose two messages so that
// one continues the other without the sum changing.
//
// A backup of the data directory reveals the secrets of its files. Each is useful only while the server writes to that file: every use of a
// file, including a recycled one, draws a new and independent secret. Snapshots sent to other servers contain no secrets of the log or of
// checkpoints; message blocks have their own (Seal).
//
// Files written before there were secrets hold frames of version 1 (see old.go), which are read and no longer written.
//
// The package does no I/O. To distinguish a torn write from damage, the caller passes the offset up to which the file was synced.
package record

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"iter"

	"weir/spec/assert"
)

const (
	// HeaderBytes is the size of a frame without payload and padding.
	HeaderBytes = 24
	// Align is the alignment of frame offsets.
	Align = 8
	// PayloadBytesMax bounds a payload; a longer length field is damage.
	PayloadBytesMax = 1 << 30
)

// ErrTorn means that there is no whole frame at a place that was never known to be synced: the end of what was written.
var ErrTorn = errors.New("torn record")

// ErrCorrupt means that there is no whole frame at a place that was synced: data was lost after it was durable.
var ErrCorrupt = errors.New("corrupt record")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of the bytes, starting from seed. It detects accidental damage, not forgery.
func Checksum(seed uint32, bytes []byte) uint32 { return crc32.Update(seed, castagnoli, bytes) }

// Place is where a frame starts.
type Place struct {
	// Segment identifies the use of the file: it is never the same for two uses.
	Segment uint64
	// Offset in bytes from the start of the file, a multiple of Align.
	Offset int64
}

// Type is the kind of a frame. Zero is not a kind: zeroed space holds no frame.
type Type uint8

// Frame is a frame as read.
type Frame struct {
	Type Type
	// Payload is a slice into the buffer that was read.
	Payload []byte
	// End is the offset in the file after the frame and its padding, where the next frame may start.
	End int64
}

// Size returns the bytes that a frame takes with its padding.
func Size(payload int) int { return (HeaderBytes + payload + Align - 1) / Align * Align }

// HeaderBytes is the size of the headers of the key's frames.
func (k *Key) HeaderBytes() int {
	if k.old {
		return oldHeaderBytes
	}
	return HeaderBytes
}

// Size returns the bytes that a frame of the key takes with its padding.
func (k *Key) Size(payload int) int { return (k.HeaderBytes() + payload + Align - 1) / Align * Align }

// Begin appends space for a header to dst. The caller appends the payload and then calls Finish.
func Begin(dst []byte) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
}

// Finish completes the frame that Begin started at dst[start:], which will be written at the offset of the file, and pads it.
func (k *Key) Finish(dst []byte, start int, typ Type, offset int64) []byte {
	payload := len(dst) - start - HeaderBytes
	assert.True(payload >= 0, "Finish follows Begin", uint64(start), uint64(len(dst)))
	assert.True(payload <= PayloadBytesMax, "payload <= maximum", uint64(payload))
	assert.True(typ != 0, "a frame has a type")
	assert.True(offset%Align == 0, "frames are aligned", uint64(offset))
	assert.True(!k.old, "frames are written in the newest version")
	h := dst[start : start+HeaderBytes]
	sum, sizeAndType := k.payloadSum(dst[start+HeaderBytes:]), uint64(payload)|uint64(typ)<<32
	binary.LittleEndian.PutUint64(h, k.headerSum(offset, sum, sizeAndType))
	binary.LittleEndian.PutUint64(h[8:], sum)
	binary.LittleEndian.PutUint64(h[16:], sizeAndType)
	for (len(dst)-start)%Align != 0 {
		dst = append(dst, 0)
	}
	return dst
}

// Append appends a whole frame, to be written at the offset of the file, to dst.
func (k *Key) Append(dst []byte, typ Type, payload []byte, offset int64) []byte {
	start := len(dst)
	return k.Finish(append(Begin(dst), payload...), start, typ, offset)
}

// Next reads the frame that starts at data[0], which lies at the offset of the file. The file is known to have been synced up to
// the offset durable. The error is ErrTorn or ErrCorrupt. When only the payload is bad, Type and End are still set (End is
// zero otherwise), so that the reader can step over the frame.
func (k *Key) Next(data []byte, offset, durable int64) (Frame, error) {
	bad := ErrTorn
	if offset < durable {
		bad = ErrCorrupt
	}
	h, ok := k.parse(data, offset)
	if !ok {
		return Frame{}, bad
	}
	size := k.Size(h.length)
	f := Frame{Type: h.typ, End: offset + int64(size)}
	if size > len(data) { // the padding belongs to the frame: its absence shows that the write was cut off
		return f, bad
	}
	start := k.HeaderBytes()
	payload := data[start : start+h.length : start+h.length]
	if k.old && uint64(Checksum(0, payload)) != h.sum || !k.old && k.payloadSum(payload) != h.sum {
		return f, bad
	}
	f.Payload = payload
	return f, nil
}

// header is the header of a frame.
type header struct {
	typ    Type
	length int // of the payload
	sum    uint64
}

// parse checks and reads the header at data[0].
func (k *Key) parse(data []byte, offset int64) (header, bool) {
	if k.old {
		return parseOld(data, Place{k.segment, offset})
	}
	if len(data) < HeaderBytes {
		return header{}, false
	}
	sizeAndType := binary.LittleEndian.Uint64(data[16:])
	length, typ := sizeAndType&(1<<32-1), sizeAndType>>32
	if !hasType(data) || length > PayloadBytesMax {
		return header{}, false
	}
	sum := binary.LittleEndian.Uint64(data[8:])
	if k.headerSum(offset, sum, sizeAndType) != binary.LittleEndian.Uint64(data) {
		return header{}, false
	}
	return header{Type(typ), int(length), sum}, true
}

// hasType reports whether data has a valid type where a header of the current version has one.
func hasType(data []byte) bool {
	return len(data) >= HeaderBytes && binary.LittleEndian.Uint32(data[20:])-1 < 0xff
}

// Find returns the offset in the file of the first good header at or after data[0], which lies at the offset, or false.
// The payload of the frame found may still be bad.
func (k *Key) Find(data []byte, offset int64) (int64, bool) {
	for i := 0; i < len(data); i += Align {
		if !k.old && !hasType(data[i:]) {
			continue // nearly all of a searched region fails this test, which costs a fraction of a call
		}
		if _, ok := k.parse(data[i:], offset+int64(i)); ok {
			return offset + int64(i), true
		}
	}
	return 0, false
}

// Intact yields the whole frames in the bytes of a file from an offset on, and steps over damage. In a file of version 1 it ends at a bad
// header, because a search could end inside a payload that imitates a frame.
func (k *Key) Intact(file []byte, offset int64) iter.Seq[Frame] {
	return func(yield func(Frame) bool) {
		for at, more := offset, true; more && at < int64(len(file)); {
			frame, err := k.Next(file[at:], at, 0)
			switch {
			case err == nil:
				at, more = frame.End, yield(frame)
			case frame.End > 0:
				at = frame.End
			case k.old:
				return
			default:
				at, more = k.Find(file[at:], at)
			}
		}
	}
}
