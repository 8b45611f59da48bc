package msgtrace

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/s2"

	"weir/model/header"
	"weir/spec/assert"
)

// The values of Content-Encoding in a report.
const (
	encodingSnappy   = "snappy"
	encodingGzip     = "gzip"
	encodingIdentity = "identity"
)

// encodingFor returns the encoding of the report on a message with the given header block, or "" if the message has no Accept-Encoding.
func encodingFor(hdr []byte) string {
	accepted := bytes.ToLower(first(hdr, "Accept-Encoding"))
	switch {
	case len(accepted) == 0:
		return ""
	case bytes.Contains(accepted, []byte(encodingSnappy)), bytes.Contains(accepted, []byte("s2")): // readers of S2 read Snappy too
		return encodingSnappy
	case bytes.Contains(accepted, []byte(encodingGzip)):
		return encodingGzip
	}
	return encodingIdentity
}

// Header returns the header block of the report, or nil if it needs none.
func (t *Trace) Header() []byte {
	if t.encoding == "" {
		return nil
	}
	return header.Append(nil, "Content-Encoding", t.encoding)
}

// Compressor compresses reports. It keeps its writers, which cost far more to make than a report does. The zero value is ready for use.
type Compressor struct {
	// EncodeSnappy, if not nil, takes the place of s2.EncodeSnappy.
	EncodeSnappy func(dst, src []byte) []byte

	snappy *s2.Writer
	gzip   *gzip.Writer
}

// Compress returns the report of a trace in the encoding that Trace.Header names. The result belongs to the caller.
func (c *Compressor) Compress(t *Trace, report []byte) []byte {
	var w interface {
		io.WriteCloser
		Reset(io.Writer)
	}
	switch t.encoding {
	case encodingSnappy:
		if c.snappy == nil {
			c.snappy = s2.NewWriter(nil, s2.WriterSnappyCompat(), s2.WriterConcurrency(1), s2.WriterCustomEncoder(c.encodeBlock))
		}
		w = c.snappy
	case encodingGzip:
		if c.gzip == nil {
			c.gzip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
		}
		w = c.gzip
	default:
		return report
	}

	var compressed bytes.Buffer
	w.Reset(&compressed)
	_, err := w.Write(report)
	assert.True(err == nil && w.Close() == nil, "a buffer takes all that is written")
	return compressed.Bytes()
}

// encodeBlock has the contract of s2.WriterCustomEncoder.
func (c *Compressor) encodeBlock(dst, src []byte) int {
	if c.EncodeSnappy == nil {
		return -1 // the writer uses its own encoder
	}
	block := c.EncodeSnappy(nil, src)
	if len(block) >= len(src) {
		return 0
	}
	_, lengthBytes := binary.Uvarint(block) // the writer adds the length
	return copy(dst, block[lengthBytes:])
}
