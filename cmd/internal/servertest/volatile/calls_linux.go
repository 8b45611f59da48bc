package volatile

import (
	"fmt"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"weir/cmd/internal/servertest/intercept"
)

var interceptedCalls = []uint32{
	unix.SYS_FSYNC, unix.SYS_FDATASYNC,
	unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_PWRITE64, unix.SYS_PWRITEV,
	unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE, unix.SYS_OPENAT,
}

// effect is what a call does to a file: it either syncs the file, or may change its size and a range of its bytes.
type effect struct {
	syncs          bool
	offset, length int64
}

// toEnd is the length of a range that reaches the end of any file.
const toEnd = math.MaxInt64

// descriptorLink returns the link in /proc for the descriptor that is the first argument of a call.
func descriptorLink(call intercept.Call) string {
	return fmt.Sprintf("/proc/%d/fd/%d", call.Thread, int32(call.Args[0]))
}

// targetOf returns the path of the file that a call changes or syncs, and a link that leads to the file even if another thread renames it.
// The path is empty if there is no such file, and is not absolute for a socket or a pipe.
func targetOf(call intercept.Call) (path, link string, err error) {
	if call.Number != unix.SYS_OPENAT {
		link = descriptorLink(call)
		path, err = os.Readlink(link)
		return path, link, err
	}
	if call.Args[2]&unix.O_TRUNC == 0 {
		return "", "", nil
	}

	name, err := readPath(call.Thread, call.Args[1])
	switch {
	case err != nil:
		return "", "", err
	case filepath.IsAbs(name):
	case int32(call.Args[0]) == unix.AT_FDCWD:
		name = fmt.Sprintf("/proc/%d/cwd/%s", call.Thread, name)
	default:
		name = descriptorLink(call) + "/" + name
	}
	path, err = filepath.EvalSymlinks(name)
	return path, path, err
}

// readPath reads a path from the memory of a thread.
func readPath(thread int, address uint64) (string, error) {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", thread))
	if err != nil {
		return "", err
	}
	defer memory.Close()

	text := make([]byte, unix.PathMax)
	// The mapping may end soon after the path, so a short read is no error.
	if n, err := memory.ReadAt(text, int64(address)); n == 0 {
		return "", err
	}
	return unix.ByteSliceToString(text), nil
}

// effectOf returns the effect of a call on its target.
func effectOf(call intercept.Call) (effect, error) {
	switch call.Number {
	case unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		return effect{syncs: true}, nil
	case unix.SYS_OPENAT:
		return effect{length: toEnd}, nil
	case unix.SYS_FTRUNCATE:
		return effect{offset: int64(call.Args[1]), length: toEnd}, nil
	case unix.SYS_FALLOCATE:
		return effect{offset: int64(call.Args[2]), length: toEnd}, nil // some of its modes erase or move data
	}
	return effectOfWrite(call)
}

func effectOfWrite(call intercept.Call) (effect, error) {
	info, err := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", call.Thread, int32(call.Args[0])))
	if err != nil {
		return effect{}, err
	}
	var position, flags int64
	if _, err := fmt.Sscanf(string(info), "pos: %d\nflags: %o", &position, &flags); err != nil {
		return effect{}, fmt.Errorf("read the flags of a descriptor from %q: %w", info, err)
	}
	if flags&unix.O_DSYNC != 0 { // O_SYNC includes this bit
		return effect{syncs: true}, nil
	}

	write := effect{offset: position, length: int64(call.Args[2])}
	if call.Number == unix.SYS_PWRITE64 || call.Number == unix.SYS_PWRITEV {
		write.offset = int64(call.Args[3])
	}
	if call.Number == unix.SYS_WRITEV || call.Number == unix.SYS_PWRITEV {
		write.length = toEnd // the argument counts buffers, not bytes
	}
	return write, nil
}
