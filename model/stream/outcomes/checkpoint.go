package outcomes

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// The section of a checkpoint is the number of senders, and for each: its server, its boot, the highest forgotten number, the time of its
// last publish, the number of its results, and these.
//
// A result is its number and its sequence, each as the difference from the result before, its count, and a byte of flags. Its total and its
// error follow if the flags say so. A result without either takes about four bytes.
const (
	flagDuplicate = 1 << iota
	flagTotal
	flagError

	allFlags = flagDuplicate | flagTotal | flagError
)

// AppendSection appends the Table.
func (t *Table) AppendSection(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.senders)))
	for i := range t.senders {
		s := &t.senders[i]
		dst = binary.AppendUvarint(dst, uint64(s.server))
		dst = binary.AppendUvarint(dst, s.boot)
		dst = binary.AppendUvarint(dst, s.forgotten)
		dst = binary.AppendVarint(dst, s.lastTime)
		dst = binary.AppendUvarint(dst, uint64(len(s.results())))

		var previous Result
		for _, r := range s.results() {
			dst = appendResult(dst, &r, &previous)
			previous = r
		}
	}
	return dst
}

func appendResult(dst []byte, r, previous *Result) []byte {
	dst = binary.AppendUvarint(dst, r.Number-previous.end())
	dst = binary.AppendVarint(dst, int64(r.Seq-previous.Seq))
	dst = binary.AppendUvarint(dst, r.Count)

	flags := len(dst)
	dst = append(dst, 0)
	if r.Duplicate {
		dst[flags] |= flagDuplicate
	}
	if r.Total != "" {
		dst[flags] |= flagTotal
		dst = fields.AppendText(dst, r.Total)
	}
	if r.Err != nil {
		dst[flags] |= flagError
		dst = binary.AppendUvarint(dst, uint64(r.Err.Code))
		dst = binary.AppendUvarint(dst, uint64(r.Err.ErrCode))
		dst = fields.AppendText(dst, r.Err.Description)
	}
	return dst
}

// ReadSection decodes the output of AppendSection into an empty Table. It fails r if that is malformed.
func (t *Table) ReadSection(r *fields.Reader) {
	for range r.Count() {
		s := sender{server: ident.Server(r.Uvarint()), boot: r.Uvarint(), forgotten: r.Uvarint(), lastTime: r.Varint()}
		var previous Result
		for range r.Count() {
			previous = readResult(r, &previous)
			if r.Failed() {
				return
			}
			s.push(previous)
		}
		if r.Failed() {
			return
		}
		t.senders = append(t.senders, s)
	}
}

func readResult(r *fields.Reader, previous *Result) Result {
	result := Result{Number: previous.end() + r.Uvarint(), Seq: previous.Seq + uint64(r.Varint()), Count: r.Uvarint()}
	flags := r.Byte()
	result.Duplicate = flags&flagDuplicate != 0
	if flags&flagTotal != 0 {
		result.Total = string(r.Bytes())
	}
	if flags&flagError != 0 {
		result.Err = &jsapi.Error{Code: int(r.Uvarint()), ErrCode: jsapi.Code(r.Uvarint()), Description: string(r.Bytes())}
	}

	if flags&^allFlags != 0 || result.Count == 0 {
		r.Fail()
	}
	return result
}
