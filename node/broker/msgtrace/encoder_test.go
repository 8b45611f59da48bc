package msgtrace

import (
	"bytes"
	"io"
	"testing"

	"github.com/klauspost/compress/s2"
)

func TestAnInjectedEncoderCompressesReports(t *testing.T) {
	for _, report := range [][]byte{[]byte("{}"), bytes.Repeat([]byte(`{"kind":"client"},`), 100)} {
		calls := 0
		c := Compressor{EncodeSnappy: func(dst, src []byte) []byte {
			calls++
			return s2.EncodeSnappy(dst, src)
		}}
		stream := c.Compress(&Trace{encoding: encodingSnappy}, report)
		if got, err := io.ReadAll(s2.NewReader(bytes.NewReader(stream))); err != nil || !bytes.Equal(got, report) || calls != 1 {
			t.Errorf("%q became %q in %d calls: %v", report, got, calls, err)
		}
	}
}
