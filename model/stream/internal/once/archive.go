package once

import (
	"encoding/binary"

	"weir/model/fields"
)

// An archive holds the table as records, each with its length in front. A record is the name of a reader, its horizon, and one of its
// chunks. A reader without inputs has one record without a chunk. Records do not depend on each other, and restoring one again changes
// nothing, so a restore can send them in batches and repeat a batch whose outcome it does not know.

// Capture is the table at one moment. It shares the rows with the table, which copies a chunk before it next changes it.
type Capture struct {
	table   *Table
	records []record
	// Bytes is at least the length of the result of Archive.
	Bytes int
}

type record struct {
	name      string
	forgotten horizon
	chunk     chunk
}

// Capture returns the present state, or nil if the table is empty. Its cost is proportional to the number of readers and chunks.
func (t *Table) Capture() *Capture {
	if len(t.readers) == 0 {
		return nil
	}
	const numbersPerRecord = 6 + 2*columns
	capture := &Capture{table: t, records: make([]record, 0, max(len(t.chunks), len(t.readers)))}
	add := func(r *reader, c chunk) {
		capture.records = append(capture.records, record{name: r.name, forgotten: r.forgotten, chunk: c})
		capture.Bytes += len(r.name) + len(c.data) + numbersPerRecord*binary.MaxVarintLen64
	}
	for _, r := range t.readers {
		if r.count == 0 {
			add(r, chunk{})
		}
		for _, c := range r.chunks {
			c.shared = true
			add(r, *c)
		}
	}
	return capture
}

// SharedBytes returns the part of Bytes that takes no memory of its own, because the table still has the same rows. It reads the table.
func (c *Capture) SharedBytes() (shared int) {
	for i := range c.records {
		captured := &c.records[i].chunk
		live := c.table.chunks[captured.id]
		// A chunk drops its oldest rows without a copy, so only the ends can be compared.
		if live != nil && len(captured.data) > 0 && len(live.data) > 0 && &live.data[len(live.data)-1] == &captured.data[len(captured.data)-1] {
			shared += len(captured.data)
		}
	}
	return shared
}

// Archive encodes the records. It may run on another goroutine than the table.
func (c *Capture) Archive() []byte {
	records := make([]byte, 0, c.Bytes)
	var body []byte
	for i := range c.records {
		r := &c.records[i]
		body = r.forgotten.append(fields.AppendText(body[:0], r.name))
		if r.chunk.count > 0 {
			body = r.chunk.append(body)
		}
		records = fields.AppendBytes(records, body)
	}
	return records
}

// readRecord decodes a record without its length. The chunk aliases data.
func readRecord(data []byte) (_ record, ok bool) {
	in := fields.NewReader(data)
	r := record{name: string(in.Bytes()), forgotten: readHorizon(&in)}
	if in.Len() > 0 {
		r.chunk = readChunk(&in)
	}
	return r, in.Done() && len(r.name) <= readerBytesMax
}

// Restore adds one record, without its length, to the table. It returns false, and changes nothing, if the record is malformed or has one
// reader too many.
//
// last is the last sequence of the restored stream. A tool may have cut off the end of the archive, and an input whose effect is missing
// must count as new.
func (t *Table) Restore(data []byte, last uint64) bool {
	archived, ok := readRecord(data)
	if !ok || t.byName[archived.name] == nil && len(t.readers) == ReadersMax {
		return false
	}

	r := t.reader([]byte(archived.name))
	t.extendHorizon(r, archived.forgotten)
	for i := range archived.chunk.count {
		if input := archived.chunk.at(i); input[colOutput] > 0 && input[colOutput] <= last {
			t.add(r, &input)
		}
	}
	return true
}

// Record is a decoded record, for programs that compare the table with a model of it.
type Record struct {
	// Account is "" unless the writes came through an import.
	Account, Stream, Consumer, Label string
	// HasForgotten is set if ForgottenTime and ForgottenSeq are the highest among the reader's forgotten inputs.
	HasForgotten  bool
	ForgottenTime int64
	ForgottenSeq  uint64
	Inputs        []Input
}

// Input is a remembered input with the sequence and the SubjectHash of its write.
type Input struct {
	Time        int64
	Seq, Output uint64
	Subject     uint32
}

// ReadRecord decodes what Restore takes.
func ReadRecord(data []byte) (_ Record, ok bool) {
	archived, ok := readRecord(data)
	name := fields.NewReader([]byte(archived.name))
	r := Record{
		Account: string(name.Bytes()), Stream: string(name.Bytes()), Consumer: string(name.Bytes()), Label: string(name.Rest()),
		HasForgotten: archived.forgotten.reached, ForgottenTime: int64(archived.forgotten.time), ForgottenSeq: archived.forgotten.seq,
	}
	for _, in := range archived.chunk.appendRows(nil) {
		r.Inputs = append(r.Inputs, Input{Time: int64(in[colTime]), Seq: in[colSeq], Output: in[colOutput], Subject: uint32(in[colSubject])})
	}
	return r, ok
}
