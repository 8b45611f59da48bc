package cryptfs

import (
	"bytes"
	"crypto/cipher"
	"errors"
	"io"
	"testing"

	"pgregory.net/rapid"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

// fileOfPages returns an encrypted file and its contents, in which no two cells are alike.
func fileOfPages(pages int) (*file, []byte) {
	contents := make([]byte, pages*pageBytes)
	for i := range contents {
		contents[i] = byte(i % 251)
	}
	f := must(newFS(memfs.New(memfs.Options{}), AES, 0).Create("f"))
	must(f.WriteAt(contents, 0))
	return f.(*file), contents
}

func TestReadPartsReturnsTheParts(t *testing.T) {
	f, contents := fileOfPages(4)
	var scratch []byte
	rapid.Check(t, func(t *rapid.T) {
		var parts []vfs.Part
		var end, total int64
		for range rapid.IntRange(1, 6).Draw(t, "parts") {
			part := vfs.Part{Off: end + rapid.Int64Range(0, 5000).Draw(t, "gap"), Size: rapid.Int64Range(1, 2000).Draw(t, "size")}
			parts = append(parts, part)
			end, total = part.Off+part.Size, total+part.Size
		}

		got := make([]byte, total)
		err := f.ReadParts(got, parts, &scratch)
		if end > int64(len(contents)) {
			if !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("a part beyond the end is read with error %v", err)
			}
			return
		}
		var want []byte
		for _, part := range parts {
			want = append(want, contents[part.Off:][:part.Size]...)
		}
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("wrong bytes for %v, error %v", parts, err)
		}
	})
}

// countingAEAD counts the cells that it decrypts.
type countingAEAD struct {
	cipher.AEAD
	opened int
}

func (c *countingAEAD) Open(dst, nonce, ciphertext, data []byte) ([]byte, error) {
	c.opened++
	return c.AEAD.Open(dst, nonce, ciphertext, data)
}

func TestReadPartsDecryptsNoGap(t *testing.T) {
	f, _ := fileOfPages(8)
	counter := &countingAEAD{AEAD: f.sealer.aead}
	f.opener = cellKey{label: f.sealer.label, aead: counter}

	parts := []vfs.Part{{Off: 0, Size: 10}, {Off: 20, Size: 10}, {Off: 7 * pageBytes, Size: 10}}
	must(0, f.ReadParts(make([]byte, 30), parts, new([]byte)))
	if counter.opened != 2 {
		t.Errorf("%d cells were decrypted for parts that lie in two", counter.opened)
	}
}
