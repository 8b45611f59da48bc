package osfs

import (
	"errors"
	"io"
	"os"

	"weir/disk/vfs"
)

// ReadOnly returns the same files for a caller that changes nothing. It needs neither a writable mount nor the permission to write.
func (f *FS) ReadOnly() vfs.FS { return readOnly{f} }

type readOnly struct{ *FS }

var errReadOnly = errors.New("the directory is open for reading only")

// Open implements vfs.FS. The operating system refuses writes to the file.
func (r readOnly) Open(name string) (vfs.File, error) {
	file, err := r.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	return struct{ vfs.File }{file}, nil // hides WriteUncached, which would open the file again for writing
}

// Lock implements vfs.FS with a lock that excludes servers, but no other readers. It does not create the file.
func (r readOnly) Lock(name string) (io.Closer, error) {
	file, err := r.openLocked(name, os.O_RDONLY, lockShared)
	if errors.Is(err, vfs.ErrNotExist) {
		return io.NopCloser(nil), nil // a running server would have made it
	}
	if err != nil {
		return nil, err
	}
	return file, nil
}

// Create implements vfs.FS by refusing.
func (readOnly) Create(string) (vfs.File, error) { return nil, errReadOnly }

// Rename implements vfs.FS by refusing.
func (readOnly) Rename(_, _ string) error { return errReadOnly }

// Remove implements vfs.FS by refusing.
func (readOnly) Remove(string) error { return errReadOnly }

// MkdirAll implements vfs.FS by refusing.
func (readOnly) MkdirAll(string) error { return errReadOnly }
