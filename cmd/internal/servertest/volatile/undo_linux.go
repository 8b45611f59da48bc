package volatile

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

const pageBytes = 4096

// undo has what is needed to take a file back to its last sync. It never holds more bytes than the file had then.
type undo struct {
	// file stays open, so that it is found after a rename, and no other file gets its inode.
	file *os.File
	size int64
	// pages has the synced content of the pages that have changed, by offset.
	pages map[int64][]byte
}

// newUndo opens a file that has not changed since its last sync.
func newUndo(path string, size int64) (*undo, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	// Reading ahead would cache pages that the next direct write has to evict again.
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_RANDOM)
	return &undo{file: file, size: size, pages: map[int64][]byte{}}, nil
}

// save must be called before a range of the file changes. A range that is too large does no harm.
func (u *undo) save(offset, length int64) error {
	if offset < 0 || offset >= u.size {
		return nil
	}
	end := offset + min(length, u.size-offset)
	for start := offset - offset%pageBytes; start < end; start += pageBytes {
		if u.pages[start] != nil {
			continue
		}
		page := make([]byte, min(pageBytes, u.size-start))
		if _, err := u.file.ReadAt(page, start); err != nil {
			return err
		}
		u.pages[start] = page
	}
	return nil
}

// apply takes the file back to its last sync.
func (u *undo) apply() error {
	err := u.file.Truncate(u.size)
	for offset, page := range u.pages {
		_, writeErr := u.file.WriteAt(page, offset)
		err = errors.Join(err, writeErr)
	}
	return err
}

// removed reports whether the file has no name any more.
func (u *undo) removed() bool {
	info, err := u.file.Stat()
	return err == nil && info.Sys().(*syscall.Stat_t).Nlink == 0
}
