package record

import (
	"bytes"
	"testing"
)

func TestExtendChecksum(t *testing.T) {
	for length := 0; length < 1<<22; length = 3*length + 1 {
		data, seed := bytes.Repeat([]byte{byte(length)}, length), uint32(length+1)*0x9e3779b9
		if got, want := ExtendChecksum(seed, Checksum(0, data), length), Checksum(seed, data); got != want {
			t.Errorf("%d bytes: got %x, want %x", length, got, want)
		}
	}
}
