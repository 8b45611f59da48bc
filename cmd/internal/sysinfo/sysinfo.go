// Package sysinfo reports the memory, disk space and CPU time of the machine and process, and derives default storage limits.
package sysinfo

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"weir/disk/osfs"
)

// The shares of a machine that streams may take where no limit is set, in quarters.
const (
	machineShare  = 3
	machineShares = 4

	// The limits on a machine that does not say what it has.
	memoryUnknown = 256 << 20
	diskUnknown   = 1 << 40
)

// MemoryLimit returns the default limit for memory streams: three quarters of the machine's memory or of the cgroup limit.
func MemoryLimit() int64 {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return memoryUnknown
	}
	memory, err := proc.Meminfo()
	if err != nil || memory.MemTotalBytes == nil {
		return memoryUnknown
	}
	total := int(*memory.MemTotalBytes)
	if text, err := os.ReadFile("/sys/fs/cgroup/memory.max"); err == nil {
		if limit, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			total = min(total, limit)
		}
	}
	return int64(total / machineShares * machineShare)
}

// DiskLimit returns the default limit for file streams: three quarters of the sum of the free space where dir is, or will be, and the size
// of dir. Without the latter the limit would shrink with each start, and a server with half a disk of messages would accept no more after a
// restart.
func DiskLimit(dir string) int64 {
	held := heldBytes(dir)
	for ; ; dir = filepath.Dir(dir) {
		if free, err := osfs.FreeBytes(dir); err == nil {
			return (free + held) / machineShares * machineShare
		}
		if dir == filepath.Dir(dir) {
			return diskUnknown
		}
	}
}

// heldBytes returns the disk usage of a directory. Inaccessible files are ignored.
func heldBytes(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			total += sizeOnDisk(info)
		}
		return nil
	})
	return total
}

// ResidentBytes returns the resident memory of a process, or 0 on a system without /proc.
func ResidentBytes(pid int) int64 {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	stat, err := p.Stat()
	if err != nil {
		return 0
	}
	return int64(stat.ResidentMemory())
}
