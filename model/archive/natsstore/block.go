package natsstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"

	"weir/model/archive"
)

// A block is a sequence of records, with numbers in little-endian order:
//
//	length (4), sequence (8), time (8), subject (2 + n), header (4 + n, only with hasHeader), payload, checksum (8)
//
// The checksum leaves out the lengths, so nothing shows a change in that of the subject or the header that stays within the record.
const (
	recordHeadBytes = 22

	// hasHeader is a flag in the length.
	hasHeader = 1 << 31
	// erased and tombstone are flags in the sequence. An erased record only uses up its sequence. A tombstone removes an earlier message.
	erased    = 1 << 63
	tombstone = 1 << 62
	seqFlags  = erased | tombstone

	// compressedMagic is followed by a size, an S2 stream of all but the last checksum, and that checksum.
	compressedMagic = "cmp\x01"
)

// numbered returns the number in a name such as 7.blk.
func numbered(name, extension string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, extension)
	n, err := strconv.ParseUint(digits, 10, 32)
	return n, ok && err == nil && strconv.FormatUint(n, 10) == digits
}

// record is a message, or with flags the trace of one.
type record struct {
	archive.Message
	flags uint64
}

// blockReader parses one block after another, and reuses its buffers.
type blockReader struct {
	data []byte // the block, decompressed
	at   int    // the offset of the next record
	// cut is set if data is only the start of a compressed block.
	cut bool

	hash     hash.Hash64
	sum      [sumBytes]byte
	inflater *s2.Reader
	inflated bytes.Buffer
}

// reset begins to read the decrypted block of the given number.
func (r *blockReader) reset(stream string, number uint64, data []byte) {
	r.data, r.at, r.cut = data, 0, false
	r.hash = newHash(fmt.Sprintf("%s-%d", stream, number))

	packed, compressed := bytes.CutPrefix(data, []byte(compressedMagic))
	_, sizeBytes := binary.Uvarint(packed)
	if !compressed || sizeBytes <= 0 || len(packed) < sizeBytes+sumBytes {
		return
	}
	// The length of a plain record can look like the magic.
	if _, intact := r.parse(0, new(record)); !intact {
		r.inflate(packed[sizeBytes:])
	}
}

func (r *blockReader) inflate(packed []byte) {
	if r.inflater == nil {
		r.inflater = s2.NewReader(nil)
	}
	end := len(packed) - sumBytes
	r.inflater.Reset(bytes.NewReader(packed[:end]))

	r.inflated.Reset()
	n, err := r.inflated.ReadFrom(io.LimitReader(r.inflater, blockBytesMax))
	r.cut = err != nil || n == blockBytesMax
	r.inflated.Write(packed[end:])
	r.data = r.inflated.Bytes()
}

func (r *blockReader) more() bool { return r.at < len(r.data) }

// next parses a record and reports whether it is intact. If even its length is impossible, the rest of the block is skipped.
func (r *blockReader) next(into *record) bool {
	size, intact := r.parse(r.at, into)
	r.at += size
	if size == 0 {
		r.at = len(r.data)
	}
	return intact
}

// parse parses the record at an offset. size is 0 if there can be none.
func (r *blockReader) parse(offset int, into *record) (size int, intact bool) {
	data := r.data[offset:]
	if len(data) < recordHeadBytes+sumBytes {
		return 0, false
	}
	length := binary.LittleEndian.Uint32(data)
	size = int(length &^ hasHeader)
	if size < recordHeadBytes+sumBytes || size > len(data) {
		return 0, false
	}

	body := data[recordHeadBytes : size-sumBytes]
	subjectBytes := int(binary.LittleEndian.Uint16(data[20:]))
	if subjectBytes > len(body) {
		return size, false
	}
	subject, body := body[:subjectBytes], body[subjectBytes:]

	var headerBytes uint32
	if length&hasHeader != 0 {
		if len(body) < 4 {
			return size, false
		}
		headerBytes, body = binary.LittleEndian.Uint32(body), body[4:]
	}
	if uint64(headerBytes) > uint64(len(body)) {
		return size, false
	}

	seq := binary.LittleEndian.Uint64(data[4:])
	into.flags = seq & seqFlags
	into.Message = archive.Message{
		Seq: seq &^ seqFlags, Time: int64(binary.LittleEndian.Uint64(data[12:])),
		Subject: subject, Header: body[:headerBytes], Payload: body[headerBytes:],
	}

	r.hash.Reset()
	r.hash.Write(data[4:20])
	r.hash.Write(subject)
	r.hash.Write(body)
	return size, bytes.Equal(r.hash.Sum(r.sum[:0]), data[size-sumBytes:size])
}

// lastAfter searches for the record with which the block ends, behind a bad one at the offset. A torn write has none. Such a record only
// tells how far damage reaches: it is never taken as a message, since a payload can look like one.
func (r *blockReader) lastAfter(offset int) (last record, found bool) {
	attempts := 16 // each can hash the whole block
	for at := len(r.data) - recordHeadBytes - sumBytes; at > offset && attempts > 0 && !found; at-- {
		if int(binary.LittleEndian.Uint32(r.data[at:])&^hasHeader) == len(r.data)-at {
			attempts--
			_, found = r.parse(at, &last)
		}
	}
	return last, found
}

// tail returns the last checksum, by which an index recognizes the state of the block.
func (r *blockReader) tail() (sum [sumBytes]byte) {
	if len(r.data) >= sumBytes {
		copy(sum[:], r.data[len(r.data)-sumBytes:])
	}
	return sum
}

// looksTorn reports whether a crash can have left the bad record at the offset: the block ends within it, or ends with the zeros of sectors
// that were never written.
func (r *blockReader) looksTorn(offset int) bool {
	rest := r.data[offset:]
	if len(rest) < recordHeadBytes || r.tail() == [sumBytes]byte{} {
		return true
	}
	size := int(binary.LittleEndian.Uint32(rest) &^ hasHeader)
	// Behind a good record noise is likely to be those zeros, decrypted. A block of nothing but noise has lost its key.
	return size > len(rest) && (size <= blockBytesMax || offset > 0)
}
