// Package peerwire is the protocol between the servers of a cluster: framed, checksummed, versioned by the handshake.
//
//	+----------------+---------------------------+----------+--------+
//	| length (4, LE) | CRC-32C of the rest (4)   | kind (1) | body   |
//	+----------------+---------------------------+----------+--------+
//
// The length counts kind and body. A frame is flat: each kind uses the fields of Frame that its constant names. The
// package promises that what Append wrote Next gives back, and that damaged or foreign bytes are refused, not guessed. It
// decides nothing and reads no sockets.
package peerwire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"weir/spec/assert"
	"weir/spec/ident"
)

// msgCostMin is the fixed cost of a message frame, on top of its contents.
const msgCostMin = 64

// MsgCost is about how many bytes a frame with a message takes. Both servers count alike.
func MsgCost(f *Frame) uint64 {
	return uint64(msgCostMin + len(f.Subject) + len(f.MsgSubject) + len(f.Reason) + len(f.Reply) + len(f.Header) + len(f.Payload))
}

// HeadBytes is the size of what precedes the kind; FrameBytesMax bounds a frame: a message of the largest payload and
// header with its framing, or an append of Raft.
const (
	HeadBytes     = 8
	FrameBytesMax = 160 << 20
)

// QueuesMax bounds the queue groups of one frame.
const QueuesMax = 1 << 16

// ErrMalformed is returned for bytes that are no frame of this protocol.
var ErrMalformed = errors.New("malformed frame between servers")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Append appends a frame, in pieces if it is larger than FrameBytesMax. The frame fits (see Fits).
func Append(dst []byte, f *Frame) []byte { return AppendWith(dst, f, nil) }

// AppendWith is like Append, but lets payload, if not nil, append to the frame's payload in place.
func AppendWith(dst []byte, f *Frame, payload func(dst []byte) []byte) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0, 0, 0, 0, 0, byte(f.Kind))
	dst = appendBody(dst, f)
	if payload != nil {
		dst = payload(dst)
	}
	if len(dst)-start-HeadBytes > FrameBytesMax {
		return cut(dst, start, PieceBytesMax)
	}
	return Seal(dst, start)
}

// Begin starts a frame whose body the caller appends; Seal completes it.
func Begin(dst []byte, kind Kind) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0, byte(kind))
}

// Seal completes the frame that begins at start and ends with dst.
func Seal(dst []byte, start int) []byte {
	length := len(dst) - start - HeadBytes
	assert.True(length > 0 && length <= FrameBytesMax, "a frame is not larger than the protocol allows", uint64(length))
	binary.LittleEndian.PutUint32(dst[start:], uint32(length))
	binary.LittleEndian.PutUint32(dst[start+4:], crc32.Checksum(dst[start+HeadBytes:], castagnoli))
	return dst
}

func appendBody(dst []byte, f *Frame) []byte {
	s, flag := f.slots(), byte(0)
	if *s.flag {
		flag = 1
	}
	dst = append(dst, flag)
	for _, n := range [...]uint64{*s.count, *s.offset, *s.token, uint64(f.Group)} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, b := range [...]*[]byte{&f.Account, s.subject, &f.Reply, &f.Queue, s.text, &f.Header, s.extra} {
		if len(*b) == 0 { // the common case
			dst = append(dst, 0)
			continue
		}
		dst = binary.AppendUvarint(dst, uint64(len(*b)))
		dst = append(dst, *b...)
	}
	dst = binary.AppendUvarint(dst, uint64(len(f.Queues)))
	for _, q := range f.Queues {
		dst = binary.AppendUvarint(dst, uint64(len(q)))
		dst = append(dst, q...)
	}
	return append(dst, f.Payload...)
}

// Length reads the length of kind and body from the head of a frame, HeadBytes long.
func Length(head []byte) (int, error) {
	n := binary.LittleEndian.Uint32(head)
	if n == 0 || n > FrameBytesMax {
		return 0, fmt.Errorf("%w: length %d", ErrMalformed, n)
	}
	return int(n), nil
}

// Split cuts the first frame off: frame is whole, with its head.
func Split(data []byte) (frame, rest []byte, err error) {
	if len(data) < HeadBytes {
		return nil, nil, fmt.Errorf("%w: %d bytes", ErrMalformed, len(data))
	}
	n, err := Length(data)
	if err != nil {
		return nil, nil, err
	}
	if len(data) < HeadBytes+n {
		return nil, nil, fmt.Errorf("%w: %d of %d bytes", ErrMalformed, len(data)-HeadBytes, n)
	}
	return data[:HeadBytes+n], data[HeadBytes+n:], nil
}

// Cut returns the first of whole frames, up to n, and the others. What is no frame ends up in first, with all that is behind it.
func Cut(frames []byte, n int) (first, rest []byte) {
	for rest = frames; n > 0 && len(rest) > 0; n-- {
		_, more, err := Split(rest)
		if err != nil {
			return frames, nil
		}
		rest = more
	}
	return frames[:len(frames)-len(rest)], rest
}

// KindOf is the kind of a whole frame.
func KindOf(frame []byte) Kind { return Kind(frame[HeadBytes]) }

// GroupOf is the Group of a whole frame, or 0 if that is malformed.
func GroupOf(frame []byte) ident.Group {
	r := reader{data: frame[min(HeadBytes+2, len(frame)):]}
	for range 3 { // count, offset and token
		r.uvarint()
	}
	return ident.Group(r.uvarint())
}

// Verify checks the checksum of a whole frame.
func Verify(frame []byte) error {
	if sum := crc32.Checksum(frame[HeadBytes:], castagnoli); sum != binary.LittleEndian.Uint32(frame[4:]) {
		return fmt.Errorf("%w: checksum", ErrMalformed)
	}
	return nil
}

// Parse verifies a whole frame and reads it into f.
func Parse(frame []byte, f *Frame) error {
	if err := ParseVerified(frame, f); err != nil {
		return err
	}
	return Verify(frame)
}

// ParseVerified is Parse for a frame whose checksum has been verified already.
func ParseVerified(frame []byte, f *Frame) error {
	if len(frame) < HeadBytes+2 {
		return fmt.Errorf("%w: %d bytes", ErrMalformed, len(frame))
	}
	kind := KindOf(frame)
	if kind == 0 || kind > kindMax && kind != Known {
		return fmt.Errorf("%w: kind %d", ErrMalformed, kind)
	}
	*f = Frame{Kind: kind, Queues: f.Queues[:0]}
	s := f.slots()
	*s.flag = frame[HeadBytes+1] == 1
	r := reader{data: frame[HeadBytes+2:]}
	*s.count, *s.offset, *s.token, f.Group = r.uvarint(), r.uvarint(), r.uvarint(), ident.Group(r.uvarint())
	for _, b := range [...]*[]byte{&f.Account, s.subject, &f.Reply, &f.Queue, s.text, &f.Header, s.extra} {
		if len(r.data) > 0 && r.data[0] == 0 { // the common case
			*b, r.data = r.data[:0:0], r.data[1:]
			continue
		}
		*b = r.bytes()
	}
	queues := r.uvarint()
	if queues > QueuesMax {
		return fmt.Errorf("%w: %d queue groups", ErrMalformed, queues)
	}
	for range queues {
		f.Queues = append(f.Queues, r.bytes())
	}
	f.Payload = r.data
	if r.failed {
		return fmt.Errorf("%w: kind %d is cut off", ErrMalformed, kind)
	}
	return nil
}

// reader reads fields; after a failure it returns zero values.
type reader struct {
	data   []byte
	failed bool
}

func (r *reader) uvarint() uint64 {
	if data := r.data; len(data) > 0 && data[0] < 0x80 { // most fields of a frame are empty
		r.data = data[1:]
		return uint64(data[0])
	}
	v, n := binary.Uvarint(r.data)
	if n <= 0 {
		r.failed, r.data = true, nil
		return 0
	}
	r.data = r.data[n:]
	return v
}

func (r *reader) bytes() []byte {
	n := r.uvarint()
	if n > uint64(len(r.data)) {
		r.failed, r.data = true, nil
		return nil
	}
	b := r.data[:n:n]
	r.data = r.data[n:]
	return b
}
