//go:build unix

package sysinfo

import (
	"io/fs"
	"syscall"
	"time"
)

// CPUTime is how long this process has used processors.
func CPUTime() (time.Duration, error) {
	var r syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano()), err
}

// sizeOnDisk returns the disk space allocated to a file.
func sizeOnDisk(info fs.FileInfo) int64 {
	const blockBytes = 512 // the unit of Blocks, whatever the file system
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Blocks * blockBytes
	}
	return 0
}
