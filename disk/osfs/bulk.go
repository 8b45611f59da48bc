package osfs

import (
	"errors"
	"iter"

	"weir/disk/vfs"
)

// chunksQueuedMax bounds the filled staging buffers of one bulk write that wait for the device.
const chunksQueuedMax = 1

// chunk is a filled part of a staging buffer, and its offset in the file.
type chunk struct {
	data []byte
	off  int64
}

// WriteBulk implements vfs.BulkWriter. It produces and stages the next parts while the device writes the previous ones.
func (o *osFile) WriteBulk(parts iter.Seq[[]byte], off, size int64) error {
	temporary := o.direct == nil
	o.WriteUncached()
	preallocate(o.f, off, size)
	chunks := make(chan chunk, chunksQueuedMax)
	go stage(chunks, parts, off)
	var err error
	for c := range chunks {
		if err == nil {
			err = o.writeChunk(c, off == 0)
		}
		staging.put(c.data)
	}
	if temporary {
		err = errors.Join(err, o.closeDirect())
	}
	return err
}

// writeChunk writes a chunk. A whole file is synced next, so its last partial page goes to the device together with the other pages.
func (o *osFile) writeChunk(c chunk, wholeFile bool) error {
	if aligned := len(c.data) / directUnit * directUnit; wholeFile && o.direct != nil && aligned < len(c.data) {
		at := c.off + int64(aligned)
		if _, err := o.writeStaged(c.data[aligned:], at); err != nil {
			return err
		}
		vfs.StartWriteback(o, at, directUnit)
		c.data = c.data[:aligned]
	}
	_, err := o.writeStaged(c.data, c.off)
	return err
}

// stage copies parts into staging buffers and closes chunks. If off is not aligned, the first chunk ends at the next page.
func stage(chunks chan<- chunk, parts iter.Seq[[]byte], off int64) {
	defer close(chunks)
	buffer, filled := staging.get(), 0
	if within := off % directUnit; within > 0 {
		buffer = buffer[:directUnit-within]
	}
	for part := range parts {
		for len(part) > 0 {
			if filled == len(buffer) {
				chunks <- chunk{buffer, off}
				buffer, off, filled = staging.get(), off+int64(filled), 0
			}
			n := copy(buffer[filled:], part)
			part, filled = part[n:], filled+n
		}
	}
	chunks <- chunk{buffer[:filled], off}
}
