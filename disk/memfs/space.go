package memfs

import (
	"bytes"
	"fmt"

	"weir/disk/vfs"
)

// hole is a range of a file that takes no space. A file has at most one, and any later change fills it.
type hole struct{ off, size int64 }

// stored returns the space that a file takes.
func (c *content) stored() int64 { return int64(len(c.data)) - c.hole.size }

// survives returns the hole if it is still one in what a crash has left of its file.
func (h hole) survives(data []byte) hole {
	if h.off+h.size > int64(len(data)) || len(bytes.TrimLeft(data[h.off:h.off+h.size], "\x00")) > 0 {
		return hole{}
	}
	return h
}

// fillHole makes the whole file take space again.
func (h *handle) fillHole() {
	h.fs.used += h.c.hole.size
	h.c.hole = hole{}
}

// Allocate implements vfs.Allocator. It counts as a write, and takes what space there is, as ext4 does.
func (h *handle) Allocate(size int64) error {
	now := int64(len(h.c.data))
	if size <= now {
		return nil
	}
	if err := h.enterSpace(now, size-now); err != nil {
		return err
	}
	room := int64(h.fs.room(h.c, now, int(size-now)))
	if room > 0 {
		h.resize(now + room)
	}
	if now+room < size {
		return fmt.Errorf("allocate %d bytes for %s: %w", size, h.name, vfs.ErrNoSpace)
	}
	return nil
}

// Punch implements vfs.Allocator. It counts as a write.
func (h *handle) Punch(off, size int64) error {
	if err := h.enterSpace(off, size); err != nil {
		return err
	}
	size = min(size, int64(len(h.c.data))-off)
	if size <= 0 {
		return nil
	}
	zeros := make([]byte, size)
	h.put(zeros, off)
	if h.c.truth != nil {
		h.c.truth = put(h.c.truth, off, zeros)
	}
	h.c.hole = hole{off, size}
	h.fs.used -= size
	return nil
}

// enterSpace is enter for a call that carries no data, which the disk can therefore neither lose nor misplace.
func (h *handle) enterSpace(off, size int64) error {
	err := h.enter(Op{Kind: OpWrite, Off: off, Len: int(size)})
	if err == errLose || err == errAstray { //nolint:errorlint // enter returns it bare
		return nil
	}
	return err
}

// SetRival adds another writer to a disk of bounded capacity. Before each call it takes all free space for good, until it has taken that
// many bytes.
func (f *FS) SetRival(bytes int64) { f.rival = bytes }

// Capacity returns the bound on the sum of file sizes, which excludes what the other writer has taken; 0: none.
func (f *FS) Capacity() int64 { return f.opts.CapacityBytes }

func (f *FS) feedRival() {
	if f.rival > 0 && f.opts.CapacityBytes > 0 {
		taken := max(0, min(f.rival, f.opts.CapacityBytes-max(f.used, 1)))
		f.rival -= taken
		f.opts.CapacityBytes -= taken
	}
}
