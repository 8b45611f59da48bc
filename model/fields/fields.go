// Package fields encodes and decodes the primitive fields of log commands and checkpoint sections.
//
// A Reader never reads out of bounds and does not allocate. Its errors are sticky, so one call of Done at the end suffices. Versions and
// checksums are left to the formats.
package fields

import "encoding/binary"

// AppendBytes appends the length of b, a uvarint, and b.
func AppendBytes(dst, b []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}

// AppendText is AppendBytes for a string.
func AppendText(dst []byte, text string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(text)))
	return append(dst, text...)
}

// AppendBool appends one byte, 1 for true.
func AppendBool(dst []byte, value bool) []byte {
	if value {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Reader decodes fields in order. After a failure every method returns a zero value.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader reads data. The reader keeps data, and the slices that it returns alias it.
func NewReader(data []byte) Reader { return Reader{rest: data} }

// Fail marks the input as malformed.
func (r *Reader) Fail() { r.rest, r.failed = nil, true }

// Failed reports whether the input is malformed.
func (r *Reader) Failed() bool { return r.failed }

// Done reports whether all input was decoded successfully.
func (r *Reader) Done() bool { return !r.failed && len(r.rest) == 0 }

// Len is the number of bytes that are left; 0 after a failure.
func (r *Reader) Len() int { return len(r.rest) }

// Rest reads the remaining bytes.
func (r *Reader) Rest() []byte {
	b := r.rest
	r.rest = nil
	return b
}

// Take reads n bytes.
func (r *Reader) Take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.Fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Bytes reads the output of AppendBytes or AppendText.
func (r *Reader) Bytes() []byte { return r.Take(r.Uvarint()) }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.rest) == 0 {
		r.Fail()
		return 0
	}
	b := r.rest[0]
	r.rest = r.rest[1:]
	return b
}

// Bool reads the output of AppendBool.
func (r *Reader) Bool() bool { return r.Byte() != 0 }

// Fixed64 reads a little-endian uint64.
func (r *Reader) Fixed64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Varint reads a signed varint.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Count reads the length of a list of non-empty elements. It fails if that exceeds the remaining bytes, which makes the result safe to
// allocate.
func (r *Reader) Count() int {
	n := r.Uvarint()
	if n > uint64(len(r.rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}
