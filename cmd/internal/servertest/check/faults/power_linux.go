package faults

import (
	"errors"
	"fmt"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// powerCut kills all servers and discards what they had appended to their open files, as far as it has not reached the disk. Everything else
// survives, so this is one of the milder outcomes of a real power failure.
func powerCut(servers []Server) (Heal, error) { return cutTails(servers, (*process).kill) }

// cutTails is powerCut with a given way to kill and restart a server.
func cutTails(servers []Server, kill func(*process, Server) (Heal, error)) (Heal, error) {
	var (
		victims  []*process
		files    []*os.File
		restarts []Heal
	)
	defer func() {
		for _, f := range files {
			_ = f.Close() // Nothing was written.
		}
	}()
	restart := func() (err error) {
		for _, heal := range restarts {
			err = errors.Join(err, heal())
		}
		return err
	}
	for _, s := range servers {
		p, err := locate(s)
		if err != nil {
			return nil, fmt.Errorf("find the process of server %s: %w", s.Name, err)
		}
		written := p.openWritten()
		if len(written) == 0 {
			return nil, fmt.Errorf("server %s is not writing to a file on ext4 or XFS", s.Name)
		}
		victims, files = append(victims, p), append(files, written...)
	}
	for i, s := range servers {
		heal, err := kill(victims[i], s)
		if err != nil {
			return nil, errors.Join(err, restart())
		}
		restarts = append(restarts, heal)
	}
	for _, p := range victims {
		if err := await(p.gone); err != nil {
			return nil, errors.Join(err, restart())
		}
	}
	for _, f := range files {
		if err := dropUnwrittenTail(f); err != nil {
			return nil, errors.Join(err, restart())
		}
	}
	return restart, nil
}

// openWritten opens the regular files that the process has open for writing, except its standard streams. It skips files that are closed
// meanwhile or cannot be opened; these lose nothing.
func (p *process) openWritten() (files []*os.File) {
	descriptors, _ := p.FileDescriptors() // The caller reports an empty result.
	for _, fd := range descriptors {
		name := fmt.Sprintf("/proc/%d/fd/%d", p.PID, fd)
		link, linkErr := os.Lstat(name) // The permissions of the link are the mode of the descriptor.
		info, err := os.Stat(name)
		if fd <= 2 || linkErr != nil || err != nil || link.Mode()&0o200 == 0 || !info.Mode().IsRegular() || !delaysAllocation(name) {
			continue
		}
		if f, err := os.OpenFile(name, os.O_WRONLY, 0); err == nil {
			files = append(files, f)
		}
	}
	return files
}

// delaysAllocation reports whether a range of the file without disk blocks is sure never to have been synced. On copy-on-write file systems
// it may overwrite synced data.
func delaysAllocation(name string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(name, &fs) == nil && (fs.Type == unix.EXT4_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC)
}

// From linux/fiemap.h, which x/sys does not cover.
const (
	fiemapIoctl    = 0xc020660b
	extentDelalloc = 0x4
)

// fiemap is struct fiemap with room for one extent.
type fiemap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extent                  struct {
		offset, _, length, _, _ uint64
		flags, _, _, _          uint32
	}
}

// dropUnwrittenTail truncates a file to where its last extents begin that have no disk blocks yet.
func dropUnwrittenTail(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := uint64(info.Size())
	keep := size
	for at := uint64(0); at < size; {
		m := fiemap{start: at, length: math.MaxInt64, count: 1}
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiemapIoctl, uintptr(unsafe.Pointer(&m))); errno != 0 {
			return fmt.Errorf("list the extents of %s: %w", f.Name(), errno)
		}
		if m.mapped == 0 {
			return nil // The file ends in a hole, so its size was set explicitly and may be synced.
		}
		if at = m.extent.offset + m.extent.length; m.extent.flags&extentDelalloc != 0 {
			keep = min(keep, m.extent.offset)
		} else {
			keep = size
		}
	}
	return f.Truncate(int64(keep))
}
