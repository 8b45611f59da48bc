//go:build unix

package osfs

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// The errors of a disk that is full, and of one that fails.
var (
	fullErrors   = []syscall.Errno{unix.ENOSPC, unix.EDQUOT}
	deviceErrors = append([]syscall.Errno{unix.EIO}, corruptionErrors...)
)

// cannotSync reports whether an error means that syncing the directory is unsupported or not permitted, as opposed to failed.
func cannotSync(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, unix.EROFS) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOTSUP)
}

func openFile(path string, flags int) (*os.File, error) { return os.OpenFile(path, flags, fileMode) }

// lookUp resolves a path, as a rule without reading the attributes of its file.
func lookUp(path string) error {
	if unix.Access(path, unix.F_OK) == nil {
		return nil
	}
	// access(2) goes by the real user, who may be refused where the process is not.
	_, err := os.Stat(path)
	return err
}

func rename(from, to string) error { return os.Rename(from, to) }

func syncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// FreeBytes is the space that an unprivileged process may use where the path is. The error is errors.ErrUnsupported for a file system that
// reports no size, such as ramfs.
func FreeBytes(path string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return 0, err
	}
	if st.Blocks == 0 {
		return 0, errors.ErrUnsupported
	}
	return int64(st.Bavail) * int64(st.Bsize), nil
}

// lock takes the exclusive lock of a file, or reports that another process holds it.
func lock(f *os.File) (held bool, err error) {
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return true, nil
	}
	return false, err
}
