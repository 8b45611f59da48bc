package msgstore

import (
	"errors"
	"fmt"
	"slices"

	"weir/disk/vfs"
)

// After a failed sync, reads may show bytes that the device lacks, and the next sync succeeds without writing them. So the files stop at the
// first failure, and go on in two steps: Resume lets writes through again, and Confirm makes sure of the blocks that were unsynced at the time,
// before a checkpoint refers to them. Until then the log has their messages.

// Resume ends a failure of the files, unless their directories still cannot be synced. From then on Sync does not suffice for a checkpoint:
// Confirm must follow it.
func (f *Files) Resume() {
	// The path of a block must not be written before its draft has durably left it.
	if f.failed == nil || f.syncDirs() != nil {
		return
	}

	for _, id := range f.dirty {
		f.unconfirmed[id] = true
	}
	f.failed = nil
}

// Confirm makes those of a checkpoint's blocks durable that were unsynced at a failure. section returns a block's section in that checkpoint.
// The files must be synced. After an error it can be called again.
func (f *Files) Confirm(blocks []BlockID, section func(BlockID) []byte) error {
	if len(f.unconfirmed) == 0 {
		return nil
	}
	defer f.FreeReadBuffer()

	for _, id := range blocks {
		if !f.unconfirmed[id] {
			continue
		}
		err := f.confirm(id, section(id))
		if errors.Is(err, ErrCorrupt) {
			// It is not wrapped, because nothing durable is damaged.
			return fmt.Errorf("block %d lacks what a failed write has lost (%v); restart the server, which writes it from the log", id, err)
		}
		if err != nil {
			return err
		}
		delete(f.unconfirmed, id)
		delete(f.erasing, id)
	}
	return nil
}

func (f *Files) confirm(id BlockID, section []byte) error {
	state, err := decodeBlockState(StateSection{ID: uint64(id), Data: section})
	if err != nil {
		return err
	}
	file, err := f.file(id)
	if err != nil {
		return missing(id, err)
	}
	if err := f.writeAgain(&state, file); err != nil {
		return err
	}

	if f.erasing[id] && f.countBlank(&state.Outline) < state.erased {
		return fmt.Errorf("an erased message is back: %w", ErrCorrupt)
	}
	return nil
}

// writeAgain makes what reads show of a block durable. The error wraps ErrCorrupt if that is not what the state describes.
func (f *Files) writeAgain(s *BlockState, file vfs.File) error {
	if err := vfs.WriteAgain(file, 0, s.Length()); err != nil {
		return fmt.Errorf("write block %d again: %w", s.ID, err)
	}
	if err := f.syncFile(s.ID, file); err != nil {
		return err
	}
	_, err := f.compare(s, file, true)
	return err
}

// syncFile syncs a block ahead of Sync. The system reports a failure only once, so it is kept for the writes that wait for Sync.
func (f *Files) syncFile(id BlockID, file vfs.File) error {
	err := file.Sync()
	if err == nil {
		return nil
	}

	err = fmt.Errorf("sync block %d: %w", id, err)
	if slices.Contains(f.dirty, id) {
		f.failed = err
	}
	return err
}
