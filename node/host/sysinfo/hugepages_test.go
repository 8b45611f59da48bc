package sysinfo

import (
	"bytes"
	"testing"
)

func TestHugePagesLeaveNeighboursAlone(t *testing.T) {
	var slices [][]byte
	for i, length := range []int{0, 1, 1<<20 - 1, 1 << 20, 1 << 20, 1<<20 + 1, 5 << 20} {
		b := HugePages{}.Allocate(length)
		if zeros := bytes.Count(b, []byte{0}); len(b) != length || zeros != length {
			t.Fatalf("%d bytes were asked for; %d of %d are zero", length, zeros, len(b))
		}
		copy(b, bytes.Repeat([]byte{byte(i)}, length))
		slices = append(slices, b)
	}
	for i, b := range slices {
		if bytes.Count(b, []byte{byte(i)}) != len(b) {
			t.Errorf("slice %d has changed", i)
		}
	}
}
