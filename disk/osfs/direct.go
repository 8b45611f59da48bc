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

// bufferPool holds aligned staging buffers. They are never freed; there are a few for each concurrent writer.
type bufferPool struct {
	mu   sync.Mutex
	free [][]byte
}

var staging bufferPool

// get returns a buffer of stagingBytes.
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
	p.free = append(p.free, buffer[:stagingBytes])
}

// WriteUncached implements vfs.Uncached.
func (o *osFile) WriteUncached() bool {
	if o.direct == nil {
		o.direct = openDirect(o.f.Name())
	}
	return o.direct != nil
}

// WriteAt implements vfs.File.
func (o *osFile) WriteAt(p []byte, off int64) (written int, err error) {
	if o.direct == nil || len(p)%directUnit != 0 || off%directUnit != 0 {
		written, err = o.f.WriteAt(p, off)
		return written, mapError(err)
	}
	buffer := staging.get()
	defer staging.put(buffer)
	for written < len(p) && err == nil {
		n := copy(buffer, p[written:])
		n, err = o.writeStaged(buffer[:n], off+int64(written))
		written += n
	}
	return written, err
}

// writeStaged writes from a staging buffer. off is aligned unless p is shorter than a page. A partial page goes through the page cache.
func (o *osFile) writeStaged(p []byte, off int64) (written int, err error) {
	if o.direct != nil {
		written, err = o.direct.WriteAt(p[:len(p)-len(p)%directUnit], off)
		if errors.Is(err, syscall.EINVAL) {
			// The device does not support it after all. Sync, on the other descriptor, covers what was written through this one.
			_ = o.closeDirect()
		} else if err != nil {
			return written, mapError(err)
		}
	}
	n, err := o.f.WriteAt(p[written:], off+int64(written))
	return written + n, mapError(err)
}

func (o *osFile) closeDirect() error {
	direct := o.direct
	if o.direct = nil; direct == nil {
		return nil
	}
	return mapError(direct.Close())
}
