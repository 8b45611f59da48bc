package osfs

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"weir/disk/vfs"
)

func TestOnlyFailuresOfTheDiskAreErrIO(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{
		syscall.EIO: true, syscall.EUCLEAN: true, syscall.EBADMSG: true, syscall.EACCES: false, syscall.EMFILE: false,
	} {
		if got := errors.Is(mapError(&os.PathError{Op: "open", Err: errno}), vfs.ErrIO); got != want {
			t.Errorf("%v is ErrIO: %v", errno, got)
		}
	}
}
