package archive

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/s2"
)

// An S2 frame is its kind (1 byte), its length (3 bytes, little-endian) and its content. The content of a data frame starts with the masked
// CRC-32C of the uncompressed bytes.
const (
	frameCompressed = 0x00
	framePlain      = 0x01
	framePadding    = 0xfe
	frameStart      = 0xff
	// frameSkipMin is the first kind that may be skipped.
	frameSkipMin = 0x80

	frameHeadBytes = 4
	frameSumBytes  = 4
	// frameBytesMax is the format's limit on the uncompressed size of a frame.
	frameBytesMax = 4 << 20
	// frameBytes is the uncompressed size of the frames that are written.
	frameBytes = 256 << 10
)

// The start frames: of S2, and of Snappy, whose data S2 reads.
const (
	startS2     = "S2sTwO"
	startSnappy = "sNaPpY"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func frameSum(plain []byte) uint32 {
	sum := crc32.Checksum(plain, castagnoli)
	return (sum>>15 | sum<<17) + 0xa282ead8
}

// AppendFrameStart appends the S2 stream identifier.
func AppendFrameStart(dst []byte) []byte {
	return append(append(dst, frameStart, byte(len(startS2)), 0, 0), startS2...)
}

// AppendPadding appends a frame without data. It may follow any frame.
func AppendPadding(dst []byte) []byte { return append(dst, framePadding, 1, 0, 0, 0) }

// AppendFrames appends plain bytes as frames. The result depends on the processor, so simulated code uses an Encoder instead.
func AppendFrames(dst, plain []byte) []byte { return Encoder(nil).AppendFrames(dst, plain) }

// Encoder makes an S2 block, with the contract of s2.Encode. A nil Encoder is s2.Encode.
type Encoder func(dst, src []byte) []byte

// AppendFrames appends plain bytes as frames that e has compressed.
func (e Encoder) AppendFrames(dst, plain []byte) []byte {
	if e == nil {
		//lint:ignore SA1019 S2 is part of the stored format.
		e = s2.Encode
	}
	for len(plain) > 0 {
		n := min(len(plain), frameBytes)
		dst = e.appendFrame(dst, plain[:n])
		plain = plain[n:]
	}
	return dst
}

func (e Encoder) appendFrame(dst, plain []byte) []byte {
	start, kind := len(dst), byte(frameCompressed)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, frameSum(plain))
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(plain)))
	packed := e(dst[len(dst):cap(dst)], plain) // in place
	if len(packed) >= len(plain) {
		kind, packed = framePlain, plain
	}
	dst = append(dst, packed...)
	size := len(dst) - start - frameHeadBytes
	dst[start], dst[start+1], dst[start+2], dst[start+3] = kind, byte(size), byte(size>>8), byte(size>>16)
	return dst
}

// takeFrame decompresses the frame at the start of data into dst and returns the frame's length, or 0 if it is incomplete. If first is set,
// it must be the stream identifier.
func takeFrame(dst, data []byte, first bool) ([]byte, int, error) {
	if len(data) < frameHeadBytes {
		return dst, 0, nil
	}
	kind, size := data[0], int(data[1])|int(data[2])<<8|int(data[3])<<16
	switch {
	case first && (kind != frameStart || size != len(startS2)):
		return dst, 0, fmt.Errorf("%w: it does not begin like compressed data", ErrMalformed)
	case kind > framePlain && kind < frameSkipMin:
		return dst, 0, fmt.Errorf("%w: frame of the unknown kind %d", ErrMalformed, kind)
	case size > s2.MaxEncodedLen(frameBytesMax)+frameSumBytes:
		return dst, 0, fmt.Errorf("%w: frame of %d bytes", ErrMalformed, size)
	case len(data) < frameHeadBytes+size:
		return dst, 0, nil
	}
	body, n := data[frameHeadBytes:frameHeadBytes+size], frameHeadBytes+size
	if kind == frameStart && string(body) != startS2 && string(body) != startSnappy {
		return dst, 0, fmt.Errorf("%w: it is compressed in an unknown form", ErrMalformed)
	}
	// Identifiers, padding and indexes carry no data.
	if kind > framePlain {
		return dst, n, nil
	}
	if size < frameSumBytes {
		return dst, 0, fmt.Errorf("%w: frame of %d bytes", ErrMalformed, size)
	}
	plain, err := openFrame(dst[len(dst):cap(dst)], kind, body[frameSumBytes:])
	if err != nil {
		return dst, 0, err
	}
	if frameSum(plain) != binary.LittleEndian.Uint32(body) {
		return dst, 0, fmt.Errorf("%w: wrong checksum of %d bytes", ErrMalformed, len(plain))
	}
	return append(dst, plain...), n, nil
}

// openFrame returns the plain bytes of a frame. It decompresses into room if that is large enough.
func openFrame(room []byte, kind byte, body []byte) ([]byte, error) {
	if kind == framePlain {
		if len(body) > frameBytesMax {
			return nil, fmt.Errorf("%w: frame of %d bytes", ErrMalformed, len(body))
		}
		return body, nil
	}
	n, err := s2.DecodedLen(body)
	if err != nil || n > frameBytesMax {
		return nil, fmt.Errorf("%w: compressed frame of %d bytes", ErrMalformed, len(body))
	}
	plain, err := s2.Decode(room, body)
	if err != nil {
		return nil, fmt.Errorf("%w: compressed frame: %w", ErrMalformed, err)
	}
	return plain, nil
}
