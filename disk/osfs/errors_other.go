//go:build unix && !linux

package osfs

import "syscall"

// corruptionErrors report damage to the file system, besides EIO.
var corruptionErrors []syscall.Errno
