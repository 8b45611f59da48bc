package sysinfo

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"
)

// runtimeFifths is the part of a cgroup's limit that Go may use. The program's own pages and the kernel's buffers count against it too.
const runtimeFifths = 4

// MemoryBudget returns the memory that the server should fit into, or 0 without a limit. That is the least of GOMEMLIMIT and four fifths
// of each limit of its cgroup: the one at which it is killed, and memory.high, at which it is slowed down to a crawl.
func MemoryBudget() int64 {
	bytes, _, _ := ExplainMemoryBudget()
	return bytes
}

// ExplainMemoryBudget returns MemoryBudget and says where it comes from. The error is that of a limit which was left out because it could
// not be read.
func ExplainMemoryBudget() (bytes int64, source string, err error) {
	bytes = math.MaxInt64
	if !limitDerived.Load() {
		bytes, source = debug.SetMemoryLimit(-1), "GOMEMLIMIT"
	}
	lower := func(limit uint64, name string) {
		if share := limit / 5 * runtimeFifths; limit > 0 && limit < math.MaxInt64 && int64(share) < bytes {
			bytes, source = int64(share), "four fifths of the cgroup's "+name
		}
	}

	limit, err := memlimit.FromCgroup()
	if errors.Is(err, memlimit.ErrNoLimit) || errors.Is(err, memlimit.ErrNoCgroup) || errors.Is(err, memlimit.ErrCgroupsNotSupported) {
		err = nil
	}
	lower(limit, "limit")
	high, highErr := memoryHigh(procfs.DefaultMountPoint, os.Getpid())
	lower(high, "memory.high")

	if bytes == math.MaxInt64 {
		bytes, source = 0, ""
	}
	return bytes, source, errors.Join(err, highErr)
}

// memoryHigh returns the lowest memory.high of a process's cgroup and of those above it, or 0. Only version 2 of cgroups has that file.
func memoryHigh(procDir string, pid int) (uint64, error) {
	dir, mountPoint, err := unifiedCgroup(procDir, pid)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // this is not Linux
	}
	if err != nil || dir == "" {
		return 0, err
	}

	var lowest uint64
	for ; ; dir = filepath.Dir(dir) {
		high, err := readMemoryHigh(dir)
		if high > 0 && (lowest == 0 || high < lowest) {
			lowest = high
		}
		if err != nil || dir == mountPoint {
			return lowest, err
		}
	}
}

// unifiedCgroup returns the directory of a process's cgroup of version 2 and the mount point above it, or "" if there is none.
func unifiedCgroup(procDir string, pid int) (dir, mountPoint string, err error) {
	proc, err := procfs.NewFS(procDir)
	if err != nil {
		return "", "", err
	}
	process, err := proc.Proc(pid)
	if err != nil {
		return "", "", err
	}
	groups, err := process.Cgroups()
	unified := slices.IndexFunc(groups, func(g procfs.Cgroup) bool { return g.HierarchyID == 0 })
	if err != nil || unified < 0 {
		return "", "", err
	}

	mounts, err := process.MountInfo()
	for _, m := range mounts {
		// In a container, the mount may show only the part of the tree below its root.
		below, err := filepath.Rel(m.Root, groups[unified].Path)
		if m.FSType == "cgroup2" && err == nil && filepath.IsLocal(below) {
			return filepath.Join(m.MountPoint, below), filepath.Clean(m.MountPoint), nil
		}
	}
	return "", "", err
}

// readMemoryHigh returns the memory.high of one cgroup, or 0.
func readMemoryHigh(dir string) (uint64, error) {
	name := filepath.Join(dir, "memory.high")
	data, err := os.ReadFile(name)
	text := strings.TrimSpace(string(data))
	if errors.Is(err, fs.ErrNotExist) || text == "max" {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}

	high, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", name, err)
	}
	return high, nil
}
