package msgstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"weir/disk/vfs"
)

// Abandon discards the writes that a full disk refused for blocks that are not in keep, like RemoveExcept. It returns the number of bytes
// still pending, and whether it has discarded any. The messages of a pinned block can be read until Unpin all the same.
func (f *Files) Abandon(keep []BlockID) (bytes int64, discarded bool) {
	refused := f.unwritten
	f.unwritten = nil
	for _, w := range refused {
		switch {
		case slices.Contains(keep, w.Block) || slices.Contains(f.copies, w.Block):
			f.unwritten = append(f.unwritten, w)
			bytes += int64(w.Len())
		case f.pinned[w.Block] > 0:
			f.abandoned = append(f.abandoned, w)
		}
	}
	return bytes, len(f.unwritten) < len(refused)
}

// Removable is how many bytes RemoveExcept would remove.
func (f *Files) Removable(keep []BlockID) (bytes int64, err error) {
	ids, err := f.List()
	if err != nil {
		return 0, err
	}
	keep = slices.Sorted(slices.Values(keep))
	for _, id := range ids {
		if _, kept := slices.BinarySearch(keep, id); kept || slices.Contains(f.copies, id) || f.pinned[id] > 0 {
			continue
		}
		file, err := f.file(id)
		if err != nil {
			return bytes, err
		}
		size, err := file.Size()
		if err != nil {
			return bytes, err
		}
		bytes += size
	}
	return bytes, nil
}

// hollowFrom is where the hole in a hollowed block begins: after the page of its header.
const hollowFrom = 4096

// Extent says what of a block's file it takes to load some checkpoints. The zero value means nothing.
type Extent struct {
	whole  bool  // the block is scanned
	footer int64 // otherwise, unless 0, the header and everything from here on
}

// With adds the needs of a checkpoint that has the given section for the block, or none if it is nil.
func (e Extent) With(id BlockID, section []byte) Extent {
	if section == nil {
		return e
	}
	state, err := decodeBlockState(StateSection{ID: uint64(id), Data: section})
	if err != nil || !state.Sealed || e.footer != 0 && e.footer != int64(state.Size) {
		return Extent{whole: true}
	}
	e.footer = int64(state.Size)
	return e
}

// Hollow frees all of a block without live messages but the needed extent, without taking any space. It spares a block that the log refers
// to, and a pinned one until Unpin. The error is errors.ErrUnsupported if the file system cannot free a part of a file.
func (f *Files) Hollow(id BlockID, needed Extent) error {
	switch {
	case needed.whole || f.promoted(id) != nil:
		return nil
	case f.pinned[id] > 0:
		f.unhollowed[id] = needed
		return nil
	case needed.footer == 0:
		return f.Discard(id)
	case needed.footer <= hollowFrom:
		return nil
	}
	delete(f.overwrites, id) // its messages are no longer needed
	if f.unerased(id) {
		if err := f.shred(id, blockHeaderBytes, needed.footer); err != nil {
			return err
		}
		delete(f.doomed, id)
		delete(f.erasing, id)
	}
	file, err := f.file(id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = vfs.Punch(file, hollowFrom, needed.footer-hollowFrom)
	}
	if err == nil {
		err = f.syncFile(id, file) // a journaling file system hands the space out only after a commit
	}
	if err != nil {
		return fmt.Errorf("free the messages of block %d: %w", id, err)
	}
	return nil
}
