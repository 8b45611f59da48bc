package osfs

import (
	"bytes"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"weir/disk/vfs"
)

func TestAllocateAndPunchChangeTheSpaceOfAFile(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fsys, err := New(t.TempDir())
	check(err)
	f, err := fsys.Create("f")
	check(err)
	defer f.Close()
	taken := func() int64 {
		var st unix.Stat_t
		check(f.Sync())
		check(unix.Stat(filepath.Join(fsys.Root(), "f"), &st))
		return st.Blocks * 512
	}
	const size, edge = 1 << 20, 5000
	check(vfs.Allocate(f, size))
	allocated := taken()
	ones := bytes.Repeat([]byte{1}, size)
	_, err = f.WriteAt(ones, 0)
	check(err)
	check(vfs.Punch(f, edge, size-2*edge))
	data, err := vfs.ReadFile(fsys, "f")
	check(err)
	if len(data) != size || !bytes.Equal(data[:edge], ones[:edge]) || !bytes.Equal(data[size-edge:], ones[:edge]) {
		t.Error("the hole has changed the rest of the file")
	}
	if left := taken(); allocated < size || left > size/4 {
		t.Errorf("the file took %d bytes, and %d with the hole", allocated, left)
	}
}

// TestFileSystemWithoutASizeIsNotFull uses /proc, which like ramfs and many FUSE file systems reports no blocks at all.
func TestFileSystemWithoutASizeIsNotFull(t *testing.T) {
	if free, err := FreeBytes("/proc"); err == nil {
		t.Errorf("%d bytes are said to be free", free)
	}
}
