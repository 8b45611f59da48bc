package msgstore

import (
	"errors"

	"weir/disk/record"
	"weir/disk/vfs"
)

// A replay writes over the bytes that an earlier process has left in a block, and those pages are in doubt (see vfs.Confirm). Evicting them
// first would cost the start a sync for each block. So the files remember what they have written there, and confirm it when they sync the
// block anyway. Until then the log has the messages.

// overwrite is a range of a block that begins in inherited bytes, and was written since the block's last sync.
type overwrite struct {
	from, to int64
	sum      uint32 // the CRC-32C that the range must have
}

// errDropped is the error of a sync that could not confirm an overwrite.
var errDropped = errors.New("the disk has not stored what was written")

// noteInherited records the size of a block's file before the first write to it.
func (f *Files) noteInherited(id BlockID, file vfs.File) error {
	if _, known := f.inherited[id]; known {
		return nil
	}
	size, err := file.Size()
	if err == nil {
		f.inherited[id] = size
	}
	return err
}

// noteOverwrite records a successful write, if the next sync has to confirm it.
func (f *Files) noteOverwrite(w *BlockWrite) {
	o, end := f.overwrites[w.Block], w.Offset+int64(w.Len())
	if w.erases {
		// Outside the range, the message was durable. Inside, the checksum follows the change, because a CRC is linear.
		if o != nil && o.from <= w.Offset && end <= o.to {
			o.sum ^= record.ExtendChecksum(w.sumChange, 0, int(o.to-end))
		}
		return
	}

	if o == nil && w.Offset >= f.inherited[w.Block] {
		return
	}
	if o == nil || w.Offset <= o.from {
		o = &overwrite{from: w.Offset}
		f.overwrites[w.Block] = o
	}
	o.to = end
	o.sum = record.Checksum(record.Checksum(o.sum, w.Bytes), w.Payload)
}

// confirmOverwrite makes sure that the device has what was written over the inherited bytes of a block, which has just been synced.
func (f *Files) confirmOverwrite(id BlockID) error {
	o := f.overwrites[id]
	delete(f.overwrites, id)
	if o == nil || f.unconfirmed[id] { // Confirm will cover the whole block
		return nil
	}
	sum, err := f.confirmRange(id, o.from, o.to)
	if err == nil && sum != o.sum {
		return errDropped
	}
	return err
}
