package index

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/stream/internal/section"
	"weir/spec/assert"
)

// Only the live sections say which messages exist; the rows of removed messages are ignored. A removal therefore rewrites at most
// 8 KiB for a chunk, and no rows unless it leaves a page nearly empty.
//
// From section.VersionPacked on, a row section holds packedRows, and a live section goes on with a summary of its chunk: all that a start would
// have to derive from the rows of tallied messages. That takes talliedBytes for each frequent subject.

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
	dst = section.AppendIDs(dst, section.Live, &x.live, chunkSeqs)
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

// AppendSection appends one of the index's sections in a version of the format, and reports whether it exists.
func (x *Index) AppendSection(dst []byte, id uint64, version byte) ([]byte, bool) {
	switch chunk := section.Chunk(id); section.Kind(id) {
	case section.Rows:
		return x.appendRows(dst, chunk, version)
	case section.Live:
		return x.appendLive(dst, chunk, version)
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

// The forms of a row section.
const (
	rowsPlain byte = iota
	rowsPacked
	rowsSparse // from section.VersionSparse on
)

// appendRows appends a page. From section.VersionPacked on, it begins with its form.
func (x *Index) appendRows(dst []byte, number uint64, version byte) ([]byte, bool) {
	switch p := x.pages.get(number); {
	case p == nil:
		return dst, false
	case version < section.VersionPacked:
		return p.appendPlain(dst), true
	case version >= section.VersionSparse && p.sparse():
		return p.appendSparse(append(dst, rowsSparse)), true
	case p.plain == nil:
		return append(append(dst, rowsPacked), p.packed...), true
	case p.packable():
		return p.appendPacked(append(dst, rowsPacked)), true
	default:
		return p.appendPlain(append(dst, rowsPlain)), true
	}
}

// appendPlain appends the number of rows, and each of them.
func (p *page) appendPlain(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(p.end))
	before := int64(0)
	for i, r := range p.rows {
		dst = appendRow(dst, r, p.ttl(i), before)
		before = r.time
	}
	return dst
}

// appendRow appends the time of a row less that of the one before, its subject ID, its size with flags, and its TTL if it has one.
func appendRow(dst []byte, r row, ttl TTL, before int64) []byte {
	dst = binary.AppendVarint(dst, r.time-before)
	dst = binary.AppendUvarint(dst, uint64(r.subject))

	size := r.size.Bytes() << rowFlagBits
	if r.size.HasHeader() {
		size |= rowHasHeader
	}
	if r.size.Tombstone() {
		size |= rowTombstone
	}
	if ttl == NoTTL {
		return binary.AppendUvarint(dst, size)
	}
	dst = binary.AppendUvarint(dst, size|rowHasTTL)
	return binary.AppendUvarint(dst, uint64(ttl))
}

// appendLive appends the bitmap of each page of a chunk: 64 bytes if the chunk is full, at most 8,256 otherwise.
func (x *Index) appendLive(dst []byte, chunk uint64, version byte) ([]byte, bool) {
	pages := make([]*page, 0, chunkPages)
	for _, p := range x.pages.in(chunk) {
		if p == nil {
			dst = append(dst, bitmapEmpty)
			continue
		}
		pages = append(pages, p)
		dst = p.bits.append(dst)
	}
	if version >= section.VersionPacked {
		dst = x.appendSummary(dst, chunk, pages)
	}
	return dst, len(pages) > 0
}

// talliedBytes is the size of a tally in a summary: the subject's ID (4 bytes), the first and the last sequence within the chunk (2 each),
// and the count less one (2).
const talliedBytes = 10

// appendSummary appends nothing for a chunk without tallies. Otherwise it appends for each of its pages the bitmap of the listed messages and
// the totals, and then the tallies, ascending by subject.
func (x *Index) appendSummary(dst []byte, chunk uint64, pages []*page) []byte {
	ids := x.talliedIn[chunk]
	if ids == nil {
		return dst
	}
	start := len(dst)
	for _, p := range pages {
		listed := p.listed()
		dst = binary.AppendUvarint(listed.append(dst), p.bytes)
		dst = binary.LittleEndian.AppendUint64(dst, p.sum)
	}
	tallies := len(dst)
	for id, ok := ids.First(); ok; id, ok = ids.Next(id + 1) {
		t := x.Subjects.row(uint32(id)).seqs.tallyIn(chunk)
		if t == nil || x.Subjects.ended(uint32(id)) {
			continue
		}
		dst = binary.LittleEndian.AppendUint32(dst, uint32(id))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(t.first))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(t.last()))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(t.count-1))
	}
	if len(dst) == tallies {
		return dst[:start]
	}
	return dst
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
