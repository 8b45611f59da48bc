package quota

import (
	"encoding/binary"

	"weir/spec/ident"
)

// Report is the size of a stream at a log index, which its leader sends to the other servers.
type Report struct {
	Group        ident.Group
	Index, Bytes uint64
}

// Append appends the encoding of the report.
func (r Report) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(r.Group)), r.Index), r.Bytes)
}

// ReadReports visits concatenated reports. It returns false when it reaches a malformed one.
func ReadReports(data []byte, visit func(Report)) (ok bool) {
	for len(data) > 0 {
		var values [3]uint64
		for i := range values {
			v, n := binary.Uvarint(data)
			if n <= 0 {
				return false
			}
			values[i], data = v, data[n:]
		}
		visit(Report{Group: ident.Group(values[0]), Index: values[1], Bytes: values[2]})
	}
	return true
}
