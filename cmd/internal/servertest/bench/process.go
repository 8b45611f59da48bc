//go:build unix

package bench

import (
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// memoryFileSystem is the type that statfs reports for tmpfs.
const memoryFileSystem = 0x01021994

// readProc reads one file of a process from /proc. It returns the zero value where there is none.
func readProc[T any](pid int, read func(procfs.Proc) (T, error)) (value T) {
	if p, err := procfs.NewProc(pid); err == nil {
		value, _ = read(p)
	}
	return value
}

// cpuTime returns the processor time that a process has used.
func cpuTime(pid int) time.Duration {
	return time.Duration(readProc(pid, procfs.Proc.Stat).CPUTime() * float64(time.Second))
}

// writtenBytes returns how much the servers have written to storage.
func (t *trial) writtenBytes() (sum float64) {
	for _, n := range t.nodes {
		sum += float64(readProc(n.Pid(), procfs.Proc.IO).WriteBytes)
	}
	return sum
}

// peakBytes returns the most memory that any of the servers has had resident.
func (t *trial) peakBytes() (peak float64) {
	for _, n := range t.nodes {
		peak = max(peak, float64(readProc(n.Pid(), procfs.Proc.NewStatus).VmHWM))
	}
	return peak
}

// onMemory reports whether a directory lies on a file system that never reaches a disk.
func onMemory(dir string) bool {
	var s syscall.Statfs_t
	return syscall.Statfs(dir, &s) == nil && int64(s.Type) == memoryFileSystem
}
