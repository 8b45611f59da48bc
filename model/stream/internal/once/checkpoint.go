package once

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"weir/model/fields"
	"weir/model/stream/internal/section"
)

// Each reader and each chunk is a section of the checkpoint. So a checkpoint writes only the chunks at both ends of a busy reader.

// Sections appends the IDs of the table's sections.
func (t *Table) Sections(dst []uint64) []uint64 {
	for _, r := range t.readers {
		dst = append(dst, section.Once|r.section())
		for _, c := range r.chunks {
			dst = append(dst, section.Once|c.id)
		}
	}
	return dst
}

// AppendSection appends the section with a number, and reports whether it exists.
func (t *Table) AppendSection(dst []byte, id uint64) (_ []byte, exists bool) {
	if c := t.chunks[id]; c != nil {
		return c.append(dst), true
	}
	if id&serialMask != 0 || id>>serialBits >= uint64(len(t.readers)) {
		return dst, false
	}
	r := t.readers[id>>serialBits]
	return r.forgotten.append(binary.AppendUvarint(fields.AppendText(dst, r.name), r.serial)), true
}

// ReadSection decodes the output of AppendSection into a new table. FinishLoad must follow the last section.
func (t *Table) ReadSection(in *fields.Reader, id uint64) {
	if id&serialMask != 0 {
		c := readChunk(in)
		c.id, c.data = id, bytes.Clone(c.data)
		if t.chunks[id] != nil {
			in.Fail()
		}
		t.keep(&c)
		return
	}

	r := &reader{number: id >> serialBits, name: string(in.Bytes()), serial: in.Uvarint(), forgotten: readHorizon(in)}
	for uint64(len(t.readers)) <= r.number {
		t.readers = append(t.readers, nil)
	}
	if t.readers[r.number] != nil || t.byName[r.name] != nil {
		in.Fail()
	}
	t.readers[r.number] = r
	t.register(r)
}

// FinishLoad gives the chunks to their readers, and checks that they fit together.
func (t *Table) FinishLoad() error {
	if missing := slices.Index(t.readers, nil); missing >= 0 {
		return fmt.Errorf("%w: reader %d of the remembered inputs is missing", section.ErrMalformed, missing)
	}
	for _, id := range slices.Sorted(maps.Keys(t.chunks)) {
		number := id >> serialBits
		if number >= uint64(len(t.readers)) || id&serialMask > t.readers[number].serial {
			return fmt.Errorf("%w: chunk %#x of the remembered inputs has no reader", section.ErrMalformed, id)
		}
		r, c := t.readers[number], t.chunks[id]
		r.chunks = append(r.chunks, c)
		t.count(r, c.count)
		for i := range c.count {
			input := c.at(i)
			t.sum += r.hashRow(&input)
		}
	}

	for _, r := range t.readers {
		slices.SortFunc(r.chunks, func(a, b *chunk) int { return a.first.compare(&b.first) })
		for i := 1; i < len(r.chunks); i++ {
			below := r.chunks[i-1]
			if last := below.at(below.count - 1); last.compare(&r.chunks[i].first) >= 0 {
				return fmt.Errorf("%w: chunk %#x of the remembered inputs overlaps the next", section.ErrMalformed, below.id)
			}
		}
	}
	return nil
}
