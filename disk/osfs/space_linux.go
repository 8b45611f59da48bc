package osfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Allocate implements vfs.Allocator.
func (o *osFile) Allocate(size int64) error { return o.fallocate(0, 0, size) }

// Punch implements vfs.Allocator.
func (o *osFile) Punch(off, size int64) error {
	return o.fallocate(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, size)
}

// fallocate fails with an error that is errors.ErrUnsupported if the file system lacks the mode.
func (o *osFile) fallocate(mode uint32, off, size int64) error {
	for {
		err := unix.Fallocate(int(o.f.Fd()), mode, off, size)
		if err == nil {
			return nil
		}
		if errors.Is(err, unix.EINVAL) {
			return errors.ErrUnsupported // the arguments are valid, so it is the file system that refuses
		}
		if !errors.Is(err, unix.EINTR) {
			return mapError(&os.PathError{Op: "fallocate", Path: o.f.Name(), Err: err})
		}
	}
}
