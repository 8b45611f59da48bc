package header

import (
	"bytes"
	"slices"
	"strconv"
)

// A stream can capture what another stream republishes or delivers. Only the server on which that happens can tell such a message from a
// client's publish, but the message may then wait for a leader, travel to it, and pass through the log. So that server marks the header.
// The mark is always the first field, so looking for it costs an ordinary publish nothing. The capturing stream removes it.

const capturedStart = version + lineEnd + Captured + ": "

// MarkCaptured returns a copy of hdr, without any status, that is marked as the output of a stream. origin is a number for that stream, or 0
// if it is not known.
func MarkCaptured(hdr []byte, origin uint64) []byte {
	const digitsMax = 20
	marked := make([]byte, 0, len(capturedStart)+digitsMax+2*len(lineEnd)+len(hdr))
	marked = append(strconv.AppendUint(append(marked, capturedStart...), origin, 10), lineEnd...)
	if _, fields, _ := bytes.Cut(hdr, []byte(lineEnd)); len(fields) > 0 {
		return append(marked, fields...)
	}
	return AppendEnd(marked)
}

// IsCaptured reports whether hdr has the mark of MarkCaptured.
func IsCaptured(hdr []byte) bool {
	return len(hdr) >= len(capturedStart) && string(hdr[:len(capturedStart)]) == capturedStart
}

// CutCaptured undoes MarkCaptured for a header that IsCaptured. unmarked is a copy, or nil if no field is left.
func CutCaptured(hdr []byte) (unmarked []byte, origin uint64) {
	number, fields, _ := bytes.Cut(hdr[len(capturedStart):], []byte(lineEnd))
	origin, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil {
		origin = 0
	}
	if len(fields) <= len(lineEnd) {
		return nil, origin
	}
	return slices.Concat(hdr[:firstEnd], fields), origin
}
