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

// exhaustedErrors are those of a call that lacks descriptors or memory.
var exhaustedErrors = []syscall.Errno{unix.EMFILE, unix.ENFILE, unix.ENOMEM}

// inUseErrors is empty, because a program that opens a file hinders no other.
var inUseErrors []syscall.Errno

// cannotSync reports whether an error means that syncing the directory is unsupported or not permitted, as opposed to failed.
func cannotSync(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, unix.EROFS) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOTSUP)
}

func openFile(path string, flags int) (*os.File, error) { return os.OpenFile(path, flags, fileMode) }

// watch holds the file open, so that no other file gets its number.
func watch(path string) (gone func() bool, release func() error, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	var first unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &first); err != nil {
		return nil, nil, errors.Join(&os.PathError{Op: "stat", Path: path, Err: err}, file.Close())
	}
	return func() bool {
		var now unix.Stat_t
		if unix.Stat(path, &now) == nil && now.Dev == first.Dev && now.Ino == first.Ino {
			return false
		}
		// Some file systems number a file differently in the course of time, so ask for both numbers anew.
		there, err := os.Stat(path)
		if err != nil {
			return isMissing(err)
		}
		own, err := file.Stat()
		return err == nil && !os.SameFile(own, there)
	}, file.Close, nil
}

func rename(from, to string) error { return os.Rename(from, to) }

func syncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return markExhausted(err)
	}
	return errors.Join(d.Sync(), d.Close())
}

// VolumeSpace returns the space that an unprivileged process may use where the path is, and the size of that volume. The error is
// errors.ErrUnsupported for a file system that reports no size, such as ramfs.
func VolumeSpace(path string) (free, size int64, _ error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return 0, 0, err
	}
	if st.Blocks == 0 {
		return 0, 0, errors.ErrUnsupported
	}
	return int64(st.Bavail) * blockBytes(&st), int64(st.Blocks) * blockBytes(&st), nil
}

// The modes of lock.
const (
	lockExclusive = unix.LOCK_EX
	lockShared    = unix.LOCK_SH
)

// lock locks a file, or reports that another process holds it.
func lock(f *os.File, mode int) (held bool, err error) {
	err = unix.Flock(int(f.Fd()), mode|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return true, nil
	}
	return false, err
}
