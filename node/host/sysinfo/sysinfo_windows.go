package sysinfo

import (
	"io/fs"
	"time"

	"golang.org/x/sys/windows"
)

// CPUTime is how long this process has used processors.
func CPUTime() (time.Duration, error) {
	var created, exited, kernel, user windows.Filetime
	err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user)
	const tick = 100 * time.Nanosecond
	ticks := func(t windows.Filetime) time.Duration {
		return time.Duration(t.HighDateTime)<<32 | time.Duration(t.LowDateTime)
	}
	return (ticks(kernel) + ticks(user)) * tick, err
}

// sizeOnDisk is about what a file takes on the disk.
func sizeOnDisk(info fs.FileInfo) int64 { return info.Size() }
