package mqttwire

import "encoding/binary"

// FieldBytesMax is the length of the longest string or binary field.
const FieldBytesMax = 1<<16 - 1

// VarintMax is the largest variable byte integer, and so the longest remaining length and the largest subscription identifier.
const VarintMax = 1<<28 - 1

// reader takes the fields of one packet from its body. The first failure sticks and empties data, so that later reads yield zeros and a
// decoder need only check at its end.
type reader struct {
	data       []byte
	version    Version
	fromServer bool
	reason     Reason
	text       string
}

func (r *reader) failed() bool { return r.reason != Success }

func (r *reader) fail(reason Reason, text string) {
	if !r.failed() {
		r.reason = reason
		r.text = text
	}
	r.data = nil
}

// take returns the next n bytes, or nil if there are fewer.
func (r *reader) take(n int) []byte {
	if n > len(r.data) {
		r.fail(MalformedPacket, "the packet ends inside a field")
		return nil
	}
	field := r.data[:n:n]
	r.data = r.data[n:]
	return field
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint16() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *reader) uint32() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *reader) varint() int {
	value, n := varint(r.data)
	if n <= 0 || n != varintBytes(value) {
		r.fail(MalformedPacket, "bad variable byte integer")
		return 0
	}
	r.data = r.data[n:]
	return value
}

func (r *reader) binary() []byte { return r.take(int(r.uint16())) }

func (r *reader) string() []byte {
	s := r.binary()
	if !ValidString(s) {
		r.fail(MalformedPacket, "a string is not UTF-8 or contains NUL")
	}
	return s
}

// varint decodes the variable byte integer at the start of data. n is its length: 0 if data ends first, -1 if it has more than four bytes.
func varint(data []byte) (value, n int) {
	for i, b := range data {
		value |= int(b&0x7F) << (7 * i)
		if b < 0x80 {
			return value, i + 1
		}
		if i == 3 {
			return 0, -1
		}
	}
	return 0, 0
}

// varintBytes returns the length of the shortest encoding.
func varintBytes(value int) int {
	n := 1
	for ; value >= 0x80; value >>= 7 {
		n++
	}
	return n
}
