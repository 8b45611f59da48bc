package dedup

import (
	"encoding/binary"
	"fmt"

	"weir/model/fields"
	"weir/model/stream/internal/section"
)

// Sections appends the IDs of the window's checkpoint sections in ascending order.
func (w *Window) Sections(dst []uint64) []uint64 {
	for i := range uint64(len(w.chunks)) {
		dst = append(dst, section.Dedup|(w.firstChunk+i))
	}
	return dst
}

// AppendHead appends the window's part of the head section: the bounds of the queue.
func (w *Window) AppendHead(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, w.first), w.next)
}

// AppendSection appends a chunk and reports whether it exists. The layout is the first ordinal, the count, and for each entry its
// key, sequence and time delta. From section.VersionChecksums on, each entry ends with the checksum of its payload.
func (w *Window) AppendSection(dst []byte, chunk uint64, layout byte) ([]byte, bool) {
	lo, hi := max(w.first, chunk*chunkLen), min(w.next, (chunk+1)*chunkLen)
	if lo >= hi {
		return dst, false
	}
	dst = binary.AppendUvarint(dst, lo)
	dst = binary.AppendUvarint(dst, hi-lo)
	before := int64(0)
	for ordinal := lo; ordinal < hi; ordinal++ {
		entry := w.at(ordinal)
		dst = append(dst, entry.Key[:]...)
		dst = binary.AppendUvarint(dst, entry.seq)
		dst = binary.AppendVarint(dst, entry.time-before)
		before = entry.time
		if layout >= section.VersionChecksums {
			dst = binary.LittleEndian.AppendUint64(dst, entry.content)
		}
	}
	return dst, true
}

// Loader collects the sections of a window in any order. The zero value is ready to use.
type Loader struct {
	first, next uint64
	chunks      map[uint64]loadedChunk
}

// loadedChunk holds consecutive entries, starting at the ordinal first.
type loadedChunk struct {
	first   uint64
	entries []record
}

// ReadHead decodes the output of AppendHead.
func (l *Loader) ReadHead(r *fields.Reader) { l.first, l.next = r.Uvarint(), r.Uvarint() }

// ReadSection decodes the output of AppendSection. Malformed input fails r.
func (l *Loader) ReadSection(r *fields.Reader, chunk uint64, layout byte) {
	first, count := r.Uvarint(), r.Uvarint()
	if r.Failed() || first/chunkLen != chunk || count == 0 || count > chunkLen-first%chunkLen {
		r.Fail()
		return
	}
	entries := make([]record, count)
	before := int64(0)
	for i := range entries {
		e := &entries[i]
		copy(e.Key[:], r.Take(uint64(len(e.Key))))
		e.seq, e.time = r.Uvarint(), before+r.Varint()
		before = e.time
		if layout >= section.VersionChecksums {
			e.content = r.Fixed64()
		}
	}
	if l.chunks == nil {
		l.chunks = make(map[uint64]loadedChunk)
	}
	l.chunks[chunk] = loadedChunk{first: first, entries: entries}
}

// Finish fills the empty window w. Evictions do not rewrite a chunk, so entries outside the bounds in the head are ignored.
func (l *Loader) Finish(w *Window) error {
	w.first, w.next = l.first, l.first
	for w.next < l.next {
		chunk := l.chunks[w.next/chunkLen]
		end := min(chunk.first+uint64(len(chunk.entries)), l.next)
		if w.next < chunk.first || w.next >= end {
			return fmt.Errorf("%w: message id %d is missing", section.ErrMalformed, w.next)
		}
		for _, entry := range chunk.entries[w.next-chunk.first : end-chunk.first] {
			w.put(entry)
		}
	}
	return nil
}
