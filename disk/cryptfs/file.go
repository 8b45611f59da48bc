package cryptfs

import (
	"fmt"
	"io"
	"slices"

	"weir/disk/vfs"
)

// chunkBytes bounds the contents that one call of the underlying file reads or writes.
const chunkBytes = 256 * pageBytes

// file is an open encrypted file. It buffers nothing.
type file struct {
	vfs.File
	fs *FS

	sized bool // see restateSize

	sealer cellKey
	seals  uint32  // nonces used with sealer
	opener cellKey // of the last cell that was read

	// Scratch space for one cell: its plaintext and its additional data.
	content [contentBytes]byte
	index   [8]byte
}

// Size implements vfs.File.
func (f *file) Size() (int64, error) {
	stored, err := f.File.Size()
	return contentSize(stored), err
}

// ReadAt implements vfs.File.
func (f *file) ReadAt(p []byte, off int64) (int, error) { return f.readFrom(f.File, p, off) }

// ReadDeviceAt implements vfs.DeviceReader.
func (f *file) ReadDeviceAt(p []byte, off int64) (int, error) {
	return f.readFrom(vfs.FromDevice(f.File), p, off)
}

// readFrom is ReadAt with the cells that stored returns.
func (f *file) readFrom(stored io.ReaderAt, p []byte, off int64) (n int, err error) {
	size, err := f.Size()
	for end := min(off+int64(len(p)), size); off < end && err == nil; {
		index, last := cellAt(off), cellAt(min(off+chunkBytes, end)-1)
		cells := f.fs.scratch((last - index + 1) * CellBytes)
		var got int
		got, err = stored.ReadAt(cells, index*CellBytes)
		for cells = cells[:got]; len(cells) >= CellBytes; cells, index = cells[CellBytes:], index+1 {
			f.unseal(cells, index)
			start, stop := cellStart(index), min(cellStart(index+1), end)
			n += copy(p[n:], f.content[off-start:stop-start])
			off = stop
		}
	}
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

// ReadParts implements vfs.PartReader. It decrypts only the cells that hold a part.
func (f *file) ReadParts(p []byte, parts []vfs.Part, scratch *[]byte) error {
	end := parts[len(parts)-1].Off + parts[len(parts)-1].Size
	size, err := f.Size()
	if err != nil {
		return err
	}
	if end > size {
		return io.ErrUnexpectedEOF
	}

	first := cellAt(parts[0].Off)
	span := int((cellAt(end-1) - first + 1) * CellBytes)
	*scratch = slices.Grow((*scratch)[:0], span)[:span]
	if err := vfs.ReadFull(f.File, *scratch, first*CellBytes); err != nil {
		return err
	}

	unsealed := int64(-1) // small parts can share a cell
	for _, part := range parts {
		for off, partEnd := part.Off, part.Off+part.Size; off < partEnd; {
			index := cellAt(off)
			if index != unsealed {
				f.unseal((*scratch)[(index-first)*CellBytes:], index)
				unsealed = index
			}
			start, stop := cellStart(index), min(cellStart(index+1), partEnd)
			p = p[copy(p, f.content[off-start:stop-start]):]
			off = stop
		}
	}
	return nil
}

// WriteAt implements vfs.File.
func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	size, err := f.Size()
	if err == nil && len(p) > 0 {
		err = f.grow(size, off)
	}
	if err == nil && len(p) > 0 && off+int64(len(p)) <= size {
		err = f.restateSize()
	}
	for n < len(p) && err == nil {
		chunk := p[n:min(len(p), n+int(chunkBytes-off%pageBytes))]
		if err = f.writeChunk(chunk, off, max(size, off)); err == nil {
			n, off = n+len(chunk), off+int64(len(chunk))
		}
	}
	return n, err
}

// restateSize makes the next Sync cover the size of the file. The size that reads show may be that of a failed sync, and a cell is lost without
// the padding behind it, which only a write that extends the file includes.
func (f *file) restateSize() error {
	if f.sized {
		return nil
	}
	stored, err := f.File.Size()
	if err == nil {
		err = f.File.Truncate(stored)
	}
	f.sized = err == nil
	return err
}

// Sync implements vfs.File.
func (f *file) Sync() error {
	err := f.File.Sync()
	f.sized = f.sized && err == nil
	return err
}

// writeChunk writes p, which is not empty, at an offset that is at most size, the current size of the contents.
func (f *file) writeChunk(p []byte, off, size int64) error {
	end := off + int64(len(p))
	first, last := cellAt(off), cellAt(end-1)
	storedEnd := (last + 1) * CellBytes
	if end > size {
		storedEnd = storedSize(end)
	}
	cells := f.fs.scratch(storedEnd - first*CellBytes)
	rest := cells
	for index := first; index <= last; index, rest = index+1, rest[CellBytes:] {
		start, stop := cellStart(index), cellStart(index+1)
		kept := int64(0)
		if off > start || end < min(stop, size) {
			if err := vfs.ReadFull(f.File, rest[:CellBytes], index*CellBytes); err != nil {
				return fmt.Errorf("%w: %w", vfs.ErrReadForWrite, err)
			}
			f.unseal(rest, index)
			kept = min(stop, size) - start
		}
		clear(f.content[kept:])
		p = p[copy(f.content[max(off-start, 0):stop-start], p):]
		f.seal(rest, index)
	}
	clear(rest) // the padding
	_, err := f.File.WriteAt(cells, first*CellBytes)
	return err
}

// grow extends the contents from size to end with zeros. A hole would not do: the last cell may still hold truncated bytes.
func (f *file) grow(size, end int64) error {
	if size >= end {
		return nil
	}
	zeros := make([]byte, min(end-size, chunkBytes))
	for ; size < end; size += chunkBytes {
		if err := f.writeChunk(zeros[:min(end-size, chunkBytes)], size, size); err != nil {
			return err
		}
	}
	return nil
}

// Truncate implements vfs.File.
func (f *file) Truncate(to int64) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	if to > size {
		return f.grow(size, to)
	}
	return f.File.Truncate(storedSize(to))
}

// Allocate implements vfs.Allocator. New cells read as zeros because they are not authentic.
func (f *file) Allocate(size int64) error {
	now, err := f.Size()
	if err == nil && size > now {
		err = f.grow(now, min(size, (now+pageBytes-1)/pageBytes*pageBytes)) // the last cell may still hold truncated bytes
	}
	if err != nil {
		return err
	}
	return vfs.Allocate(f.File, storedSize(size))
}

// Punch implements vfs.Allocator for the cells that lie wholly in the range.
func (f *file) Punch(off, size int64) error {
	first := cellAt(off) + 1
	end := cellAt(off + size)
	if end <= first {
		return nil
	}
	return vfs.Punch(f.File, first*CellBytes, (end-first)*CellBytes)
}

// StartWriteback implements vfs.WritebackStarter for the cells that hold the range.
func (f *file) StartWriteback(off, size int64) {
	first := cellAt(off)
	end := cellAt(off+size-1) + 1
	vfs.StartWriteback(f.File, first*CellBytes, (end-first)*CellBytes)
}

// Evict implements vfs.Evicter for the cells that lie wholly in the range.
func (f *file) Evict(from, to int64) {
	first := cellAt(from)
	if cellStart(first) < from {
		first++
	}
	vfs.Evict(f.File, first*CellBytes, cellAt(to)*CellBytes)
}
