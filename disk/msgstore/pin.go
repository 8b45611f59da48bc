package msgstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"weir/spec/assert"
)

// Pin protects blocks from RemoveExcept until Unpin.
func (f *Files) Pin(ids []BlockID) {
	if f.pinned == nil {
		f.pinned, f.spared = map[BlockID]int{}, map[BlockID]bool{}
	}
	for _, id := range ids {
		f.pinned[id]++
	}
}

// Unpin undoes a Pin and removes or hollows the blocks that were kept only for it.
func (f *Files) Unpin(ids []BlockID) error {
	var errs []error
	for _, id := range ids {
		assert.True(f.pinned[id] > 0, "a block that is unpinned is pinned", uint64(id))
		if f.pinned[id]--; f.pinned[id] > 0 {
			continue
		}
		delete(f.pinned, id)
		f.abandoned = slices.DeleteFunc(f.abandoned, func(w BlockWrite) bool { return w.Block == id })
		if f.spared[id] {
			delete(f.spared, id)
			errs = append(errs, f.remove(id))
		} else if needed, ok := f.unhollowed[id]; ok {
			delete(f.unhollowed, id)
			errs = append(errs, f.Hollow(id, needed))
		}
	}
	return errors.Join(errs...)
}

// Hold is Pin for a backup. Until Unhold, Erase leaves the messages of the blocks as they are.
func (f *Files) Hold(ids []BlockID) {
	if f.held == nil {
		f.held = map[BlockID]int{}
	}
	for _, id := range ids {
		f.held[id]++
	}
	f.Pin(ids)
}

// Unhold undoes a Hold, like Unpin.
func (f *Files) Unhold(ids []BlockID) error {
	for _, id := range ids {
		if f.held[id]--; f.held[id] == 0 {
			delete(f.held, id)
		}
	}
	return f.Unpin(ids)
}

// SyncRemovals makes the removals of blocks durable. It reports whether a pin has kept any block from being removed.
func (f *Files) SyncRemovals() (spared bool, err error) {
	if err = f.fs.SyncDir(f.dir); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		f.failed = fmt.Errorf("sync directory %s: %w", f.dir, err)
		return false, f.failed
	}
	return len(f.spared) > 0, nil
}

// spare reports whether a block is pinned, and remembers that nothing else needs it.
func (f *Files) spare(id BlockID) bool {
	if f.pinned[id] == 0 {
		return false
	}
	f.spared[id] = true
	return true
}
