package osfs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/disk/vfs"
)

func TestJoinedWritesLeaveNothingInTheirBuffer(t *testing.T) {
	fsys, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	file, err := fsys.Create("f")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	first := vfs.WriteJoined(file, [][]byte{[]byte("a long"), nil, []byte(" write")}, 0)
	second := vfs.WriteJoined(file, [][]byte{[]byte("!"), []byte("?")}, 12)
	got, err := vfs.ReadFile(fsys, "f")
	if err = errors.Join(first, second, err); err != nil || string(got) != "a long write!?" {
		t.Errorf("the file holds %q: %v", got, err)
	}
}

// TestBulkWritesAtAnyAlignment overwrites and extends a file whose pages are in the cache, and compares it with a model.
func TestBulkWritesAtAnyAlignment(t *testing.T) {
	fsys, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	file, err := fsys.Create("f")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	random := rand.NewChaCha8([32]byte{})
	var want []byte
	for _, size := range []int{1, directUnit - 1, directUnit, directUnit + 1, 3 * directUnit, stagingBytes + directUnit + 7} {
		for _, off := range []int{0, 1, directUnit, len(want)} {
			data := make([]byte, size)
			_, _ = random.Read(data)
			want = append(want, make([]byte, max(0, off+size-len(want)))...)
			copy(want[off:], data)
			writeErr := vfs.WriteBulk(file, slices.Values([][]byte{nil, data[:size/3], nil, data[size/3:], nil}), int64(off), int64(size))
			got, err := vfs.ReadFile(fsys, "f")
			if err = errors.Join(writeErr, err); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("the file differs after writing %d bytes at %d: %v", size, off, err)
			}
		}
	}
}
