package index

import (
	"encoding/binary"
	"math/bits"

	"weir/model/fields"
	"weir/model/stream/internal/section"
	"weir/spec/assert"
)

// Only the live sections say which messages exist; the rows of removed messages are ignored. A removal therefore rewrites at most
// 8 KiB, and no rows.

const (
	// liveChunkSeqs and livePages are the numbers of sequences and pages in one live section.
	liveChunkSeqs = 65536
	livePages     = liveChunkSeqs / pageRows
)

// The encodings of one page in a live section.
const (
	liveNone byte = iota
	liveAll
	liveRun  // the rows [lo, hi], as two uvarints
	liveBits // a bitmap of 16 little-endian words, lowest bit first
)

// The flags in the low bits of an encoded size.
const (
	rowHasHeader = 1 << iota
	rowTombstone
	rowHasTTL
	rowFlagBits = iota
)

// Sections appends the IDs of the index's checkpoint sections in ascending order.
func (x *Index) Sections(dst []uint64) []uint64 {
	dst = section.AppendIDs(dst, section.Rows, &x.live, pageRows)
	dst = section.AppendIDs(dst, section.Live, &x.live, liveChunkSeqs)
	for i := range uint64(len(x.Subjects.chunks)) {
		if x.Subjects.used(i) {
			dst = append(dst, section.Subjects|i)
		}
	}
	return x.Counters.Sections(x.Schedules.Sections(dst), &x.live)
}

// AppendHead appends the index's part of the head section.
func (x *Index) AppendHead(dst []byte) []byte {
	dst = fields.AppendBool(dst, x.Scope.strays)
	dst = binary.AppendUvarint(dst, x.first)
	dst = binary.AppendUvarint(dst, x.last)
	dst = binary.AppendVarint(dst, x.lastTime)
	dst = binary.AppendUvarint(dst, x.live.Len())
	return binary.AppendUvarint(dst, x.bytes)
}

// AppendSection appends one of the index's sections and reports whether it exists.
func (x *Index) AppendSection(dst []byte, id uint64) ([]byte, bool) {
	switch chunk := section.Chunk(id); section.Kind(id) {
	case section.Rows:
		return x.appendRows(dst, chunk)
	case section.Live:
		return x.appendLive(dst, chunk)
	case section.Subjects:
		return x.appendSubjects(dst, chunk)
	case section.Schedules:
		return x.Schedules.AppendSection(dst, chunk)
	case section.Counters:
		return x.Counters.AppendSection(dst, chunk)
	default:
		assert.Unreachable("kind of a section", id)
		return dst, false
	}
}

// appendRows appends the number of rows, and for each its time delta, subject ID, size with flags, and TTL if it has one.
func (x *Index) appendRows(dst []byte, number uint64) ([]byte, bool) {
	p := x.pages.find(number)
	if p == nil {
		return dst, false
	}
	dst = binary.AppendUvarint(dst, uint64(p.end))
	before := int64(0)
	for i := range p.end {
		r := p.row(i)
		dst = binary.AppendVarint(dst, r.time-before)
		dst = binary.AppendUvarint(dst, uint64(r.subject))
		size := r.size.Bytes() << rowFlagBits
		if r.size.HasHeader() {
			size |= rowHasHeader
		}
		if r.size.Tombstone() {
			size |= rowTombstone
		}
		if ttl := p.ttl(i); ttl != NoTTL {
			dst = binary.AppendUvarint(dst, size|rowHasTTL)
			dst = binary.AppendUvarint(dst, uint64(ttl))
		} else {
			dst = binary.AppendUvarint(dst, size)
		}
		before = r.time
	}
	return dst, true
}

// appendLive appends the encoding of each page of a chunk: 64 bytes if the chunk is full, at most 8,256 otherwise.
func (x *Index) appendLive(dst []byte, chunk uint64) ([]byte, bool) {
	exists := false
	for number := chunk * livePages; number < (chunk+1)*livePages; number++ {
		p := x.pages.pages[number]
		if p == nil {
			dst = append(dst, liveNone)
			continue
		}
		exists = true
		dst = p.appendLive(dst)
	}
	return dst, exists
}

func (p *page) appendLive(dst []byte) []byte {
	if p.live == pageRows {
		return append(dst, liveAll)
	}
	lo, hi := p.bounds()
	if p.live == hi-lo+1 {
		dst = binary.AppendUvarint(append(dst, liveRun), uint64(lo))
		return binary.AppendUvarint(dst, uint64(hi))
	}
	dst = append(dst, liveBits)
	for _, word := range p.bits {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

// bounds returns the rows of the page's first and last message.
func (p *page) bounds() (lo, hi int) {
	i, j := 0, len(p.bits)-1
	for p.bits[i] == 0 {
		i++
	}
	for p.bits[j] == 0 {
		j--
	}
	return i*64 + bits.TrailingZeros64(p.bits[i]), j*64 + 63 - bits.LeadingZeros64(p.bits[j])
}

// appendSubjects appends the number of subjects in a chunk, and for each its ID delta and text.
func (x *Index) appendSubjects(dst []byte, chunk uint64) ([]byte, bool) {
	table := &x.Subjects
	if chunk >= uint64(len(table.chunks)) || !table.used(chunk) {
		return dst, false
	}
	first, end := chunk*subjectChunk, min((chunk+1)*subjectChunk, uint64(table.next))
	dst = binary.AppendUvarint(dst, end-first-table.free.CountRange(first, end-1))
	before := first
	for id := first; id < end; id++ {
		if text := table.Text(uint32(id)); text != "" && !table.ended(uint32(id)) {
			dst = fields.AppendText(binary.AppendUvarint(dst, id-before), text)
			before = id
		}
	}
	return dst, true
}
