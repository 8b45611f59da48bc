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

// writeCounters count the bytes that each server of a trial has written to storage.
type writeCounters [ReplicasOfClusters]int64

// mostSince returns the most bytes that one server has written since earlier counters. That server is the first to saturate its disk.
func (c writeCounters) mostSince(before writeCounters) (most int64) {
	for i := range c {
		most = max(most, c[i]-before[i])
	}
	return most
}

// writeCounters asks the volumes if there are any, because only they also count what the file system adds.
func (t *trial) writeCounters() (c writeCounters, err error) {
	for i, n := range t.nodes {
		if !t.onVolumes() {
			c[i] = int64(readProc(n.Pid(), procfs.Proc.IO).WriteBytes)
		} else if c[i], err = t.volumes[i].Written(); err != nil {
			return c, err
		}
	}
	return c, nil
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
