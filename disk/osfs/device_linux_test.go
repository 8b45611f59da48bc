package osfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"golang.org/x/sys/unix"
)

// deviceReads are the two ways in which ReadDeviceAt reads.
var deviceReads = map[string]func(*osFile, []byte, int64) (int, error){
	"direct":  (*osFile).ReadDeviceAt,
	"evicted": (*osFile).readEvicted,
}

// cachedFile returns a file that was written through the page cache and is not synced, and its contents. It has been renamed since.
func cachedFile(t *testing.T) (*osFile, []byte) {
	fsys, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	file, err := fsys.Create("draft")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })

	data := make([]byte, stagingBytes+directUnit+7)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	_, err = file.WriteAt(data, 0)
	if err = errors.Join(err, fsys.Rename("draft", "block")); err != nil {
		t.Fatal(err)
	}
	return file.(*osFile), data
}

func TestDeviceIsReadAtAnyAlignment(t *testing.T) {
	for name, read := range deviceReads {
		file, data := cachedFile(t)
		for _, size := range []int{1, directUnit, directUnit + 1, len(data)} {
			for _, off := range []int{0, 1, directUnit, len(data) - 1, len(data)} {
				want := data[off:min(off+size, len(data))]
				got := make([]byte, size)
				n, err := read(file, got, int64(off))

				rightError := n == size && err == nil || n < size && err == io.EOF
				if !bytes.Equal(got[:n], want) || !rightError {
					t.Errorf("%s: reading %d bytes at %d gives %d bytes and %v, want %d bytes of the file", name, size, off, n, err, len(want))
				}
			}
		}
		if _, err := file.WriteAt([]byte("x"), 1); err != nil {
			t.Errorf("%s: a later write fails: %v", name, err)
		}
	}
}

// fetchedBy returns how many bytes the process has fetched from devices while read ran.
func fetchedBy(t *testing.T, read func() (int, error)) int {
	var before, after unix.Rusage
	beforeErr := unix.Getrusage(unix.RUSAGE_SELF, &before)
	_, readErr := read()
	if err := errors.Join(beforeErr, readErr, unix.Getrusage(unix.RUSAGE_SELF, &after)); err != nil {
		t.Fatal(err)
	}
	return int(after.Inblock-before.Inblock) * 512
}

func TestDeviceIsReadAlthoughTheFileIsCached(t *testing.T) {
	for name, read := range deviceReads {
		file, data := cachedFile(t)
		if err := errors.Join(file.Sync(), unix.Fadvise(int(file.f.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
			t.Fatal(err)
		}
		if fetchedBy(t, func() (int, error) { return file.ReadAt(data, 0) }) < len(data) {
			t.Skip("the temporary directory is not on a device whose reads the kernel counts")
		}

		if fetched := fetchedBy(t, func() (int, error) { return read(file, data, 0) }); fetched < len(data) {
			t.Errorf("%s: %d of %d bytes have come from the device", name, fetched, len(data))
		}
	}
}
