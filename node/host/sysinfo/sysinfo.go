// Package sysinfo reports the memory, disk space and CPU time of the machine and process, and derives default storage limits.
package sysinfo

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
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

// MemoryLimit returns the default limit for memory streams: three quarters of the least of the machine's memory, the limits of the
// process's cgroup and of those above it, and GOMEMLIMIT.
func MemoryLimit() int64 {
	total := int64(math.MaxInt64)
	for _, provider := range []memlimit.Provider{memlimit.FromSystem, memlimit.FromCgroup} {
		if limit, err := provider(); err == nil && limit > 0 {
			total = int64(min(uint64(total), limit))
		}
	}
	if !limitDerived.Load() {
		total = min(total, debug.SetMemoryLimit(-1))
	}
	if total == math.MaxInt64 {
		return memoryUnknown
	}
	return total / machineShares * machineShare
}

// DiskLimit returns the default limit for file streams: three quarters of the sum of the free space where dir is, or will be, and the size
// of dir. Without the latter the limit would shrink with each start, and a server with half a disk of messages would accept no more after a
// restart.
func DiskLimit(dir string) int64 {
	free, ok := freeBytes(dir)
	if !ok {
		return diskUnknown
	}
	return (free + heldBytes(dir)) / machineShares * machineShare
}

// fullDiskShare is the part of a default limit from which the data of a directory no longer fits easily. The queues of leaf connections drop
// messages beyond a third.
const fullDiskShare = 3

// DiskLimitAfter is DiskLimit for a directory whose default limit was former at an earlier start. The limit does not fall if other files have
// filled the disk so far that the data would have to give way. It does fall to what a smaller volume can hold.
func DiskLimitAfter(dir string, former int64) int64 {
	free, size, err := osfs.VolumeSpace(dir)
	if err != nil {
		return DiskLimit(dir) // it does not exist yet, or its file system has no size
	}
	return diskSpace{free: free, held: heldBytes(dir), size: size}.limitAfter(former)
}

// diskSpace describes a volume of a size, on which a directory holds some bytes.
type diskSpace struct{ free, held, size int64 }

func (d diskSpace) limitAfter(former int64) int64 {
	limit := (d.free + d.held) / machineShares * machineShare
	if d.held <= limit/fullDiskShare {
		return limit
	}
	return max(limit, min(former, d.size/machineShares*machineShare))
}

// VolumeBytes returns the sum of the free space where dir is, or will be, and the size of dir, but no more than ample.
func VolumeBytes(dir string, ample int64) int64 {
	free, ok := freeBytes(dir)
	if !ok || free >= ample {
		return ample
	}
	return max(1, min(free+heldBytes(dir), ample))
}

// freeBytes returns the free space at dir or its nearest parent that exists.
func freeBytes(dir string) (int64, bool) {
	for ; ; dir = filepath.Dir(dir) {
		free, err := osfs.FreeBytes(dir)
		if err == nil {
			return free, true
		}
		if errors.Is(err, errors.ErrUnsupported) || dir == filepath.Dir(dir) {
			return 0, false
		}
	}
}

// heldBytes returns the disk usage of a directory. Inaccessible files are ignored.
func heldBytes(dir string) (total int64) {
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target // WalkDir follows no link, not even at its root
	}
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

// OwnResidentBytes returns the resident memory of this process. On a system without /proc, it is an estimate by the Go runtime.
func OwnResidentBytes() int64 {
	if resident := ResidentBytes(os.Getpid()); resident > 0 {
		return resident
	}
	return runtimeBytes()
}

// runtimeBytes returns the memory that the Go runtime has taken from the system and has not given back.
func runtimeBytes() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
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
