// Package msgstore keeps the bytes of a stream's messages in append-only block files, found by sequence.
//
// It has two halves that share the format. Index does no I/O: it lays messages out in blocks, tracks their locations, and caches recent
// blocks. Files executes the writes that Index produces. Blocks are written after the log and are not synced individually. A checkpoint
// syncs them and records the state of the index; later messages are rebuilt from the log. The state machine, not this package, decides
// which messages exist.
//
// The index keeps the offsets of messages only for the last block and those in its cache. Of the other, cold blocks it has a summary and
// the set of live sequences; Files finds a message there by reading its entry of the footer.
//
// Every message carries a checksum and a seal. A message that does not match them is damaged (ErrCorrupt), which is never
// the same as absent.
//
// A block file:
//
//	+----------------+-----------+---------+---------+-----+--------+
//	| magic, version | group  (8)| message | message | ... | footer |
//	| id   (16 B)    | secret(16)|         |         |     |        |
//	+----------------+-----------+---------+---------+-----+--------+
//
// A message (little-endian):
//
//	 0      4       8      16     24        25       27      31     39
//	+------+-------+------+------+---------+--------+-------+------+---------+--------+---------+
//	| crc  | size  | seq  | time | flags   | subj.  | hdr.  | seal | subject | header | payload |
//	|      |       |      |      |         | length | length|      |         |        |         |
//	+------+-------+------+------+---------+--------+-------+------+---------+--------+---------+
//
// size is the whole message's. The footer of a sealed block, at the offset that the index's state gives:
//
//	crc, count (8 bytes), seal (8 bytes), then for each sequence from the block's first the offset of its message (4 bytes),
//	0: none; or, with the highest bit of the count set, for each message its offset, then for each its sequence relative to
//	the first (4 bytes each).
//
// In a stream with compression, a Rewrite turns sealed blocks into packed ones. These hold runs in the place of messages, and a footer of
// the second kind. A run is framed like a message with the flag 2, the sequence of its first message, and no time, subject or header. Its
// payload is the length of the following, and that as a zstd frame (all numbers are unsigned varints):
//
//	the length of the heads; for each message a head: its sequence and time less those of the message before, the lengths of subject
//	and header, and twice the length of the payload, plus 1 if that is compressed by itself; then subject, header and payload of each.
//
// The seal is a 64-bit number derived from the block's secret, id and group, the offset, and whether a message or a footer starts there.
// Clients never see one, so no part of a payload can pass as a message or footer, even after damage or a misdirected write, and a block of
// one stream cannot pass as another's. The checksum covers the contents; it only has to detect accidental changes after the sync. The state
// of the index repeats the secret in case the header is damaged. Blocks of version 1 have no group, secret or seals; they are still read,
// but no new ones are created.
package msgstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"weir/disk/record"
	"weir/spec/assert"
)

// BlockID identifies a block of one stream. It is never used for two blocks whose bytes a checkpoint refers to.
type BlockID uint64

// ErrCorrupt means that a stored message or footer is damaged. It wraps record.ErrCorrupt.
var ErrCorrupt = fmt.Errorf("damaged message block: %w", record.ErrCorrupt)

// ErrVersion means that a block was written in a format that this program does not know.
var ErrVersion = errors.New("unknown version of a message block")

const (
	magic             = "WEIRMSG"
	version           = 2
	versionOld        = 1
	blockHeaderBytes  = 40
	footerHeadBytes   = 16
	flagsAt           = 24
	flagCompressed    = 1 // the payload is compressed with S2
	flagRun           = 2
	compressFromBytes = 256
	payloadBytesMax   = 1 << 30 // more than any message has; bounds what a damaged length can ask for

	// SubjectBytesMax is the longest subject that the format can hold; the client protocol allows less.
	SubjectBytesMax = 1<<16 - 1
	// HeaderBytesMax is the longest header that the format can hold; the client protocol allows less.
	HeaderBytesMax = 1<<31 - 1
)

// Msg is a stored message.
type Msg struct {
	// Seq is the sequence in the stream.
	Seq uint64
	// Time is when it was stored, unix nanoseconds.
	Time int64
	// Subject, Header and Payload are its bytes. Header is empty or a NATS/1.0 block.
	Subject, Header, Payload []byte
}

// Loc is the place of a message.
type Loc struct {
	// Block is the block that holds it.
	Block BlockID
	// Offset and Size are in bytes. In a cold block Offset is 0, and Size is an upper bound.
	Offset, Size uint32
	// Seq is the expected sequence of the message.
	Seq uint64

	in    *Outline // the block, if it is cold
	entry uint32   // then the message's entry of the footer, unless it is packed
	limit uint32   // for a page: the offset up to which the block may be read
	form  *form    // of the block, if the place is Stable
}

func (l *Loc) end() uint32 { return l.Offset + l.Size }

// Packed reports whether the message is compressed together with others, so that erasing it takes a Rewrite.
func (l *Loc) Packed() bool { return l.in != nil && l.in.Packed }

// stored is a message as a block holds it.
type stored struct {
	Msg
	compressed bool // the payload
}

// clone returns a copy that has its own bytes.
func (s *stored) clone() stored {
	own := slices.Concat(s.Subject, s.Header, s.Payload)
	subjectEnd, headerEnd := len(s.Subject), len(s.Subject)+len(s.Header)
	c := *s
	c.Subject = own[:subjectEnd:subjectEnd]
	c.Header = own[subjectEnd:headerEnd:headerEnd]
	c.Payload = own[headerEnd:]
	return c
}

// expand returns the message as it was published.
func (s stored) expand() (Msg, error) {
	if !s.compressed {
		return s.Msg, nil
	}
	if n, err := s2.DecodedLen(s.Payload); err != nil || n > payloadBytesMax {
		return Msg{}, fmt.Errorf("compressed payload of message %d: %w", s.Seq, ErrCorrupt)
	}
	payload, err := s2.Decode(nil, s.Payload)
	if err != nil {
		return Msg{}, fmt.Errorf("compressed payload of message %d: %w: %w", s.Seq, ErrCorrupt, err)
	}
	s.Payload = payload
	return s.Msg, nil
}

func seedOf(id BlockID, offset int) uint32 {
	return record.Place{Segment: uint64(id), Offset: int64(offset)}.Seed()
}

// messageBytes is the size of m without compression.
func messageBytes(m *Msg) int { return headBytesMax + len(m.Subject) + len(m.Header) + len(m.Payload) }

// layout is how a message is laid out: at which offset of which block, whether its payload is compressed where that
// helps, and whether its checksum is computed.
type layout struct {
	id                BlockID
	form              *form
	offset            int
	compress, checked bool
	encoder           Encoder
}

// appendMessage appends m.
func appendMessage(dst []byte, l layout, m *Msg) []byte {
	if l.compress && len(m.Payload) >= compressFromBytes {
		if smaller := l.encoder.encode(nil, m.Payload); len(smaller) < len(m.Payload) {
			return l.appendFrame(dst, m, smaller, flagCompressed)
		}
	}
	return l.appendFrame(dst, m, m.Payload, 0)
}

// appendStored appends a message of another block.
func appendStored(dst []byte, l layout, m *stored) []byte {
	if m.compressed {
		return l.appendFrame(dst, &m.Msg, m.Payload, flagCompressed)
	}
	return l.appendFrame(dst, &m.Msg, m.Payload, 0)
}

// appendFrame appends m with the given payload in the place of its own.
func (l *layout) appendFrame(dst []byte, m *Msg, payload []byte, flags byte) []byte {
	at := len(dst)
	dst = append(l.begin(dst, m, len(payload), flags), payload...)
	if l.checked {
		l.sum(dst[at:])
	}
	return dst
}

// sum sets the checksum of a whole message or run.
func (l *layout) sum(frame []byte) {
	binary.LittleEndian.PutUint32(frame, record.Checksum(seedOf(l.id, l.offset), frame[4:]))
}

// sumParts sets the checksum of the message at an offset of a block, which consists of head and payload.
func sumParts(head, payload []byte, id BlockID, offset int) {
	sum := record.Checksum(seedOf(id, offset), head[4:])
	binary.LittleEndian.PutUint32(head, record.Checksum(sum, payload))
}

// begin appends the fields that precede a payload of the given length, without the checksum.
func (l *layout) begin(dst []byte, m *Msg, payload int, flags byte) []byte {
	assert.True(len(m.Subject) <= SubjectBytesMax, "subject fits", uint64(len(m.Subject)))
	assert.True(len(m.Header) <= HeaderBytesMax, "header fits", uint64(len(m.Header)))
	var head [headBytesMax]byte
	binary.LittleEndian.PutUint32(head[4:], uint32(l.form.headBytes()+len(m.Subject)+len(m.Header)+payload))
	binary.LittleEndian.PutUint64(head[8:], m.Seq)
	binary.LittleEndian.PutUint64(head[16:], uint64(m.Time))
	head[flagsAt] = flags
	binary.LittleEndian.PutUint16(head[25:], uint16(len(m.Subject)))
	binary.LittleEndian.PutUint32(head[27:], uint32(len(m.Header)))
	if !l.form.old {
		binary.LittleEndian.PutUint64(head[headBytesOld:], l.form.seal.At(uint64(l.offset)))
	}
	dst = append(dst, head[:l.form.headBytes()]...)
	dst = append(dst, m.Subject...)
	return append(dst, m.Header...)
}

// frameSize reads the size of the message at data[0]; false when there cannot be one.
func (f *form) frameSize(data []byte) (int, bool) {
	if len(data) < f.headBytes() {
		return 0, false
	}
	size := int64(binary.LittleEndian.Uint32(data[4:]))
	least := int64(f.headBytes()) + int64(binary.LittleEndian.Uint16(data[25:])) + int64(binary.LittleEndian.Uint32(data[27:]))
	if size < least || size > int64(len(data)) {
		return 0, false
	}
	return int(size), true
}

// sequenceOf reads the sequence of the message at data[0], 0 when there cannot be one.
func sequenceOf(data []byte) uint64 {
	if len(data) < headBytesOld {
		return 0
	}
	return binary.LittleEndian.Uint64(data[8:])
}

// sealed reports whether the message at data[0] has the seal of the offset.
func (f *form) sealed(data []byte, offset int) bool {
	return binary.LittleEndian.Uint64(data[headBytesOld:]) == f.seal.At(uint64(offset))
}

// checkMessage verifies the message at data[0], which lies at the offset of the block.
func (f *form) checkMessage(data []byte, id BlockID, offset int) error {
	size, ok := f.frameSize(data)
	if !ok || !f.old && !f.sealed(data, offset) || record.Checksum(seedOf(id, offset), data[4:size]) != binary.LittleEndian.Uint32(data) {
		return fmt.Errorf("message at offset %d of block %d: %w", offset, id, ErrCorrupt)
	}
	return nil
}

// checkFrame verifies that the message or run at data[0] is the one at loc.
func (f *form) checkFrame(data []byte, loc Loc) error {
	if err := f.checkMessage(data, loc.Block, int(loc.Offset)); err != nil {
		return err
	}
	if got := sequenceOf(data); got != loc.Seq {
		return fmt.Errorf("message %d lies at the place of message %d in block %d: %w", got, loc.Seq, loc.Block, ErrCorrupt)
	}
	return nil
}

// begins reports whether data, the bytes at loc, have the head of the message that belongs there.
func (f *form) begins(data []byte, loc Loc) bool {
	size, ok := f.frameSize(data)
	return ok && size == int(loc.Size) && sequenceOf(data) == loc.Seq && (f.old || f.sealed(data, int(loc.Offset)))
}

// isBlank reports whether the bytes of a message have nothing but zeros after the head.
func (f *form) isBlank(data []byte) bool {
	return len(data) > f.headBytes() && allZeros(data[f.headBytes():])
}

// eraseMessage returns the message at data[0], whose head has been checked, with zeros for its contents.
func (f *form) eraseMessage(data []byte, loc Loc) []byte {
	size, ok := f.frameSize(data)
	assert.True(ok, "a checked message has its size", uint64(len(data)))
	erased := append([]byte(nil), data[:size]...)
	clear(erased[f.headBytes():])
	erased[flagsAt] = 0 // no longer compressed
	binary.LittleEndian.PutUint32(erased, record.Checksum(seedOf(loc.Block, int(loc.Offset)), erased[4:]))
	return erased
}

// decodeMessage reads the message at data[0], which has been checked. The slices alias data unless the payload was
// compressed.
func (f *form) decodeMessage(data []byte) (m Msg, err error) {
	compressed := f.splitInto(&m, data)
	if data[flagsAt]&flagRun != 0 {
		return Msg{}, fmt.Errorf("a run lies at the place of message %d: %w", m.Seq, ErrCorrupt)
	}
	if compressed {
		return stored{Msg: m, compressed: true}.expand()
	}
	return m, nil
}

// split returns the fields of the message or run at data[0], which has been checked. They alias data.
func (f *form) split(data []byte) (m stored) {
	m.compressed = f.splitInto(&m.Msg, data)
	return m
}

// splitInto is like split, and spares loops over messages the copies of its result.
func (f *form) splitInto(m *Msg, data []byte) (compressed bool) {
	size, ok := f.frameSize(data)
	assert.True(ok, "a checked message has its size", uint64(len(data)))
	subjectEnd := f.headBytes() + int(binary.LittleEndian.Uint16(data[25:]))
	headerEnd := subjectEnd + int(binary.LittleEndian.Uint32(data[27:]))
	m.Seq = binary.LittleEndian.Uint64(data[8:])
	m.Time = int64(binary.LittleEndian.Uint64(data[16:]))
	m.Subject = data[f.headBytes():subjectEnd:subjectEnd]
	m.Header = data[subjectEnd:headerEnd:headerEnd]
	m.Payload = data[headerEnd:size:size]
	return data[flagsAt]&flagCompressed != 0
}

// decodeParts reads the message at data[0], which is whole, or continues with the payload in next.
func (f *form) decodeParts(data, next []byte) (Msg, error) {
	size := int(binary.LittleEndian.Uint32(data[4:]))
	if size <= len(data) {
		return f.decodeMessage(data)
	}
	assert.True(size == len(data)+len(next), "a payload follows its message", uint64(size), uint64(len(data)), uint64(len(next)))
	m := Msg{Seq: sequenceOf(data), Time: int64(binary.LittleEndian.Uint64(data[16:])), Payload: next}
	subjectEnd := f.headBytes() + int(binary.LittleEndian.Uint16(data[25:]))
	m.Subject = data[f.headBytes():subjectEnd:subjectEnd]
	m.Header = data[subjectEnd:len(data):len(data)]
	return m, nil
}

// footerSparse marks the count of a footer that lists sequences.
const footerSparse = 1 << 31

// footerBytes is the size of the footer of a block with count entries.
func (f *form) footerBytes(count int, sparse bool) int {
	if sparse {
		return f.footerHeadBytes() + 8*count
	}
	return f.footerHeadBytes() + 4*count
}

// appendFooter appends the footer of the block, which will lie at offset at of the block.
func (f *form) appendFooter(dst []byte, id BlockID, at int, t *table) []byte {
	start := len(dst)
	dst = append(slices.Grow(dst, f.footerBytes(t.count(), t.seqs != nil)), 0, 0, 0, 0)
	count := uint32(t.count())
	if t.seqs != nil {
		count |= footerSparse
	}
	dst = binary.LittleEndian.AppendUint32(dst, count)
	if !f.old {
		dst = binary.LittleEndian.AppendUint64(dst, f.seal.At(footerPlace|uint64(at)))
	}
	for _, place := range t.places {
		dst = binary.LittleEndian.AppendUint32(dst, place)
	}
	for _, seq := range t.seqs {
		dst = binary.LittleEndian.AppendUint32(dst, seq)
	}
	binary.LittleEndian.PutUint32(dst[start:], record.Checksum(seedOf(id, at), dst[start+4:]))
	return dst
}

// decodeFooter reads the table of a block from its footer.
func (f *form) decodeFooter(data []byte, s *Outline) (table, error) {
	bad := fmt.Errorf("index of block %d at offset %d: %w", s.ID, s.Size, ErrCorrupt)
	if len(data) != f.footerBytes(s.Count, s.Sparse) ||
		record.Checksum(seedOf(s.ID, s.Size), data[4:]) != binary.LittleEndian.Uint32(data) {
		return table{}, bad
	}
	if !f.old && binary.LittleEndian.Uint64(data[footerHeadBytesOld:]) != f.seal.At(footerPlace|uint64(s.Size)) {
		return table{}, bad
	}
	count := uint32(s.Count)
	if s.Sparse {
		count |= footerSparse
	}
	if binary.LittleEndian.Uint32(data[4:]) != count {
		return table{}, bad
	}
	number := func(i int) uint32 { return binary.LittleEndian.Uint32(data[f.footerHeadBytes()+4*i:]) }
	t := table{first: s.First, places: make([]uint32, s.Count)}
	newest := uint32(0)
	for i := range t.places {
		place := number(i)
		if place != 0 && place <= newest || int(place) >= s.Size {
			return table{}, bad
		}
		t.places[i] = place
		newest = max(newest, place)
	}
	if s.Sparse {
		t.seqs = make([]uint32, s.Count)
		for i := range t.seqs {
			t.seqs[i] = number(s.Count + i)
			if i > 0 && t.seqs[i] <= t.seqs[i-1] {
				return table{}, bad
			}
		}
	}
	if t.last() > s.Last || !s.Packed && t.last() != s.Last {
		return table{}, bad
	}
	return t, nil
}
