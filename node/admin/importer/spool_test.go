package importer

import (
	"bytes"
	"io"
	"slices"
	"testing"
)

func TestSpoolReturnsWhatItHidesOnDisk(t *testing.T) {
	s, err := newSpool()
	if err != nil {
		t.Fatal(err)
	}
	defer s.discard()

	const secret = "a secret payload."
	want := bytes.Repeat([]byte(secret), 300)
	for chunk := range slices.Chunk(want, 37) {
		if _, err := s.Write(chunk); err != nil {
			t.Fatal(err)
		}
	}

	got := make([]byte, len(want)+1)
	if n, _ := s.file.ReadAt(got, 0); n != len(want) || bytes.Contains(got, []byte(secret)) {
		t.Errorf("the file has %d bytes, which begin with %.40q", n, got)
	}
	for offset := range want {
		if n, err := s.ReadAt(got, int64(offset)); err != io.EOF || !bytes.Equal(got[:n], want[offset:]) {
			t.Fatalf("offset %d has %.40q: %v", offset, got[:n], err)
		}
	}
}
