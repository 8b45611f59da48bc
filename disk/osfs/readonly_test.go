package osfs

import (
	"errors"
	"testing"

	"weir/disk/vfs"
)

func TestReadOnlyCreatesNoLockFile(t *testing.T) {
	fs := &FS{root: t.TempDir()}
	lock, err := fs.ReadOnly().Lock("lock")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()

	if names, err := fs.List("."); err != nil || len(names) > 0 {
		t.Errorf("the directory has %v, %v", names, err)
	}
}

func TestReadOnlyExcludesServersAndCannotWrite(t *testing.T) {
	fs := &FS{root: t.TempDir()}
	server, err := fs.Lock("lock")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fs.ReadOnly().Lock("lock"); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("beside a server: %v", err)
	}
	server.Close()

	reader, err := fs.ReadOnly().Lock("lock")
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if _, err := fs.Lock("lock"); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("a server beside a reader: %v", err)
	}

	file, err := fs.ReadOnly().Open("lock")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	vfs.WriteUncached(file)
	if _, err := file.WriteAt(make([]byte, directUnit), 0); err == nil {
		t.Error("the file is open for writing")
	}
}
