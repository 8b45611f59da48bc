package storage

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/ident"
)

// install makes the staged snapshot the state of its group. The order of the steps makes it atomic:
//
//  1. Everything that was staged is durable, blocks and their names, and so are the blocks of the replica that stand for
//     parts of the snapshot.
//  2. The sections become the newest checkpoint, by a rename. Its Meta names the directory that holds the rest: this is
//     the switch. The blocks of the old state are still where they were.
//  3. The blocks move to their place, over those of the old state that have their ids. A start that finds the switch
//     done does this step again.
//  4. What only the old state needed is removed.
//
// The next Save clears the Meta.
func (s *Storage) install(op *event.Op) (*event.Group, error) {
	g := s.files(op.Group)
	st := g.staging
	if st == nil || st.manifest != op.Snapshot.Manifest || !st.ready() {
		return nil, event.ErrNotStaged
	}
	sections := st.installedSections()
	state, err := loadState(&op.Snapshot, sections)
	if err != nil {
		return nil, fmt.Errorf("install a snapshot of group %d: %w", op.Group, err)
	}
	s.shard(op.Group).unpinGroup(op.Group)
	if err := st.durable(g); err != nil {
		return nil, fmt.Errorf("install a snapshot of group %d: %w", op.Group, err)
	}
	// After the switch no replay would erase these messages again.
	g.unerased.add(failedErase{err: g.blocks.SyncErased(st.local)})

	state.Meta = installMeta(st.number)
	unswitched := s.borrowing(st.manifest.Bytes, func() error {
		err = g.checkpoints.Replace(&checkpoint.Replacement{
			Index: st.manifest.Index, Term: st.manifest.Term, Meta: state.Meta, Sections: sections,
		})
		if errors.Is(err, checkpoint.ErrSwitched) {
			return nil // the switch must not be repeated
		}
		return err
	})
	if unswitched != nil {
		return nil, fmt.Errorf("install a snapshot of group %d: %w", op.Group, unswitched)
	}
	unerased := slices.DeleteFunc(g.blocks.Unerased(), func(id msgstore.BlockID) bool { return slices.Contains(st.local, id) })
	earlier, kept := g.blocks, st.local
	// Drop the old state's pending writes; they would go into the new blocks.
	g.half, g.blocks, st.local = true, g.blocks.Reopen(), nil
	if err != nil {
		return nil, fmt.Errorf("%w: group %d: %w", event.ErrHalfInstalled, op.Group, err)
	}
	g.needed = blockNeeds{} // the same ids stand for other blocks
	g.unerased.add(failedErase{err: g.blocks.Shred(unerased)})
	installed, err := s.finishInstall(op.Group, g, st, state)
	if err != nil {
		return nil, fmt.Errorf("%w: group %d: %w", event.ErrHalfInstalled, op.Group, err)
	}
	g.half = false
	g.blocks.InheritDamage(earlier, kept)
	// The leftovers are useless. If this fails, a later start or Save removes them.
	_ = s.unstage(g)
	_ = s.removeIncoming(g, st.number)
	return installed, nil
}

// loadState reads the staged state and passes it to the snapshot's loader. That precedes the switch, or one server's corrupt memory could destroy the
// replicas of others.
func loadState(order *event.Snapshot, sections iter.Seq2[checkpoint.Section, error]) (checkpoint.State, error) {
	state := checkpoint.State{Index: order.Manifest.Index, Term: order.Manifest.Term}
	for section, err := range sections {
		if err != nil {
			return checkpoint.State{}, err
		}
		state.Sections = append(state.Sections, checkpoint.Section{ID: section.ID, Data: bytes.Clone(section.Data)})
	}
	if order.Loader == nil {
		return state, nil
	}
	if err := order.Loader.LoadState(&state); err != nil {
		return checkpoint.State{}, fmt.Errorf("%w: %w", event.ErrUnusable, err)
	}
	return state, nil
}

// reloadAfter gives the group's own checkpoint to the Reloader of an Install that has failed and left the old files in force.
func (s *Storage) reloadAfter(op *event.Op, failure error) {
	if op.Snapshot.Reloader == nil || failure == nil || errors.Is(failure, event.ErrHalfInstalled) {
		return
	}
	// The group's own store remembers which of its writes have failed, and loading would disturb that.
	state, err := s.shard(op.Group).newCheckpoints(op.Group).Load()
	op.Snapshot.Reloader.ReloadState(&state, err)
}

// ready reports whether nothing is missing.
func (st *staging) ready() bool {
	if !st.whole || st.looked < len(st.states) || !st.swept {
		return false
	}
	for i := range st.found {
		if !st.found[i].whole {
			return false
		}
	}
	return st.catchUp == nil || st.catchUp.merge.Done()
}

// durable syncs the directories of the staged files. Their contents were synced when they were verified.
func (st *staging) durable(g *groupFiles) error {
	if err := st.blocks.Sync(); err != nil {
		return err
	}
	if err := g.fs.SyncDir(st.dir); err != nil {
		return err
	}
	if len(st.local) > 0 {
		if err := g.fs.SyncDir(g.dir + "/" + blocksDir); err != nil {
			return err
		}
	}
	return g.fs.SyncDir(g.dir)
}

// finishInstall performs the steps after the switch to a state.
func (s *Storage) finishInstall(id ident.Group, g *groupFiles, st *staging, state checkpoint.State) (*event.Group, error) {
	fresh := msgstore.NewFiles(g.fs, g.dir+"/"+blocksDir, id)
	if err := fresh.Adopt(st.blocks); err != nil {
		return nil, err
	}
	if err := g.checkpoints.Verify(); err != nil { // loading it would put a stream's index into memory once more
		return nil, err
	}
	installed := &event.Group{ID: id, Log: wal.Group{ID: id}, NextBlock: 1, Checkpoint: state}
	if err := loadBlocks(fresh.Load, installed); err != nil {
		return nil, err
	}
	var ids []msgstore.BlockID
	for i := range installed.Blocks {
		ids = append(ids, installed.Blocks[i].State.ID)
	}
	if err := fresh.RemoveExcept(ids); err != nil {
		return nil, err
	}
	old := g.blocks
	g.blocks, g.toErase = fresh, nil // other messages may be at those places now
	return installed, old.Close()
}

// resumeInstall completes an install that a crash interrupted after the switch. state is the recovered checkpoint. It is idempotent.
func (s *Storage) resumeInstall(id ident.Group, g *groupFiles, state *checkpoint.State) error {
	number := installNumber(state.Meta)
	if number == 0 {
		return nil
	}
	from := msgstore.NewFiles(g.fs, g.dir+"/"+incomingDir(number), id)
	if err := g.blocks.Adopt(from); err != nil {
		return fmt.Errorf("go on with the snapshot at index %d: %w", state.Index, err)
	}
	return nil
}
