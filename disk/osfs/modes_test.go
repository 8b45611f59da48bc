//go:build unix

package osfs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlyTheOwnerMayReadNewData(t *testing.T) {
	// A strict umask would hide a wide mode.
	defer syscall.Umask(syscall.Umask(0))
	top := filepath.Join(t.TempDir(), "store")
	fsys, err := New(filepath.Join(top, "jetstream"))
	if err != nil {
		t.Fatal(err)
	}
	if err := fsys.MkdirAll("groups/1"); err != nil {
		t.Fatal(err)
	}
	file, createErr := fsys.Create("groups/1/block")
	lock, lockErr := fsys.Lock("lock")
	if err := errors.Join(createErr, lockErr); err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer lock.Close()

	err = filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
