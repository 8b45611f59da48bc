package osfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFreeSpaceIsCountedInFragments(t *testing.T) {
	for _, st := range []unix.Statfs_t{{Bsize: 1 << 20, Frsize: 4096}, {Bsize: 4096}} {
		if got := blockBytes(&st); got != 4096 {
			t.Errorf("Bsize %d, Frsize %d: a block has %d bytes, want 4096", st.Bsize, st.Frsize, got)
		}
	}
}

// /proc stands for another volume: it is on every machine, and can be told by reporting no size.
func TestFreeSpaceIsThatOfTheLinkedVolume(t *testing.T) {
	fs := &FS{root: t.TempDir()}
	if err := os.Symlink("/proc", filepath.Join(fs.root, "data")); err != nil {
		t.Fatal(err)
	}

	if free, err := fs.WithVolume("data").Free(); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("behind the link: %d bytes, %v", free, err)
	}
	if _, err := fs.Free(); err != nil {
		t.Errorf("at the root: %v", err)
	}
}
