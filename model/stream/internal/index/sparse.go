package index

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/stream/internal/section"
)

// sparse reports whether so few positions of the page hold a message that a checkpoint should list them.
func (p *page) sparse() bool { return p.live*packedGapsRatio < p.end }

// appendSparse appends the end of the page and the number of its messages, and for each the positions skipped before it and its row.
func (p *page) appendSparse(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(p.end))
	dst = binary.AppendUvarint(dst, uint64(p.live))

	next, before := 0, int64(0)
	for index, r := range p.messages {
		dst = binary.AppendUvarint(dst, uint64(index-next))
		dst = appendRow(dst, r, p.ttl(index), before)
		next, before = index+1, r.time
	}
	return dst
}

// readSparse decodes the output of appendSparse into a page without rows.
func (p *page) readSparse(r *fields.Reader) {
	end, count := r.Uvarint(), r.Uvarint()
	if count == 0 || count > end || end > pageRows {
		r.Fail()
		return
	}

	p.plain = &plainRows{rows: make([]row, 0, count)}
	before := int64(0)
	for range count {
		skipped := r.Uvarint()
		decoded, ttl := readRow(r, section.VersionSparse, before)
		if r.Failed() || skipped >= end-uint64(p.end) {
			r.Fail()
			return
		}
		p.write(p.end+int(skipped), decoded, ttl)
		before = decoded.time
	}
	p.end = int(end)
}
