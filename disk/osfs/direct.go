package osfs

import (
	"errors"
	"sync"
	"syscall"
)

// Direct I/O bypasses the page cache, which would allocate, track and later reclaim memory for data that is not read soon. It does
// not replace Sync.

const (
	// directUnit is the alignment of size, offset and memory that direct I/O requires.
	directUnit = 4096
	// stagingBytes is the size of a staging buffer, and so of the largest direct write: one huge page.
	stagingBytes = 2 << 20
)

// bufferPool holds aligned staging buffers. They are never freed; there is at most one for each concurrent writer.
type bufferPool struct {
	mu   sync.Mutex
	free [][]byte
}

var staging bufferPool

// get returns a buffer, or nil if there is no memory for one.
func (p *bufferPool) get() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.free)
	if n == 0 {
		return newStagingBuffer()
	}
	buffer := p.free[n-1]
	p.free = p.free[:n-1]
	return buffer
}

func (p *bufferPool) put(buffer []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, buffer)
}

// WriteUncached implements vfs.Uncached.
func (o *osFile) WriteUncached() {
	if o.direct == nil {
		o.direct = openDirect(o.f.Name())
	}
}

// WriteAt implements vfs.File.
func (o *osFile) WriteAt(p []byte, off int64) (int, error) {
	if o.direct != nil && len(p)%directUnit == 0 && off%directUnit == 0 {
		return o.writeStaged([][]byte{p}, off)
	}
	n, err := o.f.WriteAt(p, off)
	return n, mapError(err)
}

// WriteBulk implements vfs.BulkWriter.
func (o *osFile) WriteBulk(parts [][]byte, off int64) error {
	temporary := o.direct == nil
	o.WriteUncached()
	_, err := o.writeStaged(parts, off)
	if temporary {
		err = errors.Join(err, o.closeDirect())
	}
	return err
}

// writeStaged writes the concatenation of parts through a staging buffer. Partial pages at either end go through the page cache.
func (o *osFile) writeStaged(parts [][]byte, off int64) (written int, err error) {
	buffer := staging.get()
	if buffer == nil {
		return o.writeCached(parts, off)
	}
	defer staging.put(buffer)
	total := 0
	for _, part := range parts {
		total += len(part)
	}
	var rest []byte // of the current part
	for written < total && err == nil {
		at, size := off+int64(written), min(total-written, len(buffer))
		if within := int(at % directUnit); within > 0 {
			size = min(size, directUnit-within)
		} else if size > directUnit {
			size -= size % directUnit
		}
		for filled := 0; filled < size; {
			if len(rest) == 0 {
				rest, parts = parts[0], parts[1:]
			}
			n := copy(buffer[filled:size], rest)
			filled, rest = filled+n, rest[n:]
		}
		size, err = o.writeChunk(buffer[:size], at)
		written += size
	}
	return written, mapError(err)
}

// writeChunk writes either whole pages or less than one page from a staging buffer.
func (o *osFile) writeChunk(p []byte, off int64) (int, error) {
	if o.direct != nil && len(p) >= directUnit {
		n, err := o.direct.WriteAt(p, off)
		if !errors.Is(err, syscall.EINVAL) {
			return n, err
		}
		// The device does not support it after all. Sync, on the other descriptor, covers what was written through this one.
		_ = o.closeDirect()
	}
	return o.f.WriteAt(p, off)
}

func (o *osFile) writeCached(parts [][]byte, off int64) (written int, err error) {
	for _, part := range parts {
		n, err := o.f.WriteAt(part, off+int64(written))
		if written += n; err != nil {
			return written, mapError(err)
		}
	}
	return written, nil
}

func (o *osFile) closeDirect() error {
	direct := o.direct
	if o.direct = nil; direct == nil {
		return nil
	}
	return mapError(direct.Close())
}
