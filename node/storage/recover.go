package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/ident"
)

// A group's state is spread over several files: its entries are in the write-ahead log that all groups share, and its checkpoint and its
// blocks of messages are in a directory of its own. At a start, this file puts the pieces of each group together and checks that they fit.
// The replica then continues from the checkpoint and applies the entries after it (Raft thesis, chapter 5).
//
// Corrupt or missing data is never treated as deleted. A replica that started empty would have forgotten its votes and the entries that it
// has acknowledged. So a damaged group is returned with its Damage, and the engine decides how to repair it. The other groups start
// normally.
//
// The second half of the file removes the directories of deleted groups. They are first moved into a quarantine directory, by one rename.

// ReapMax bounds the files that one start removes from the quarantine of ended groups.
const ReapMax = 10_000

// Hidden returns an error if damage to the log may have destroyed all records of some group, and otherwise nil. Such a group leaves no
// trace unless it has files of its own. So after this error, a group that Open did not return must be treated as damaged, not as new.
func (s *Storage) Hidden() error { return s.hidden }

// Interruption says whether a start is to end early. A context.Context is one.
type Interruption interface {
	// Err returns nil while the start may go on.
	Err() error
}

// interrupted returns the error of Options.Interrupted.
func (s *Storage) interrupted() error {
	if s.options.Interrupted == nil {
		return nil
	}
	return s.options.Interrupted.Err()
}

// recoverGroups combines each group's log with its checkpoint.
func (s *Storage) recoverGroups(found *wal.Recovered) ([]event.Group, error) {
	if found.Incomplete {
		s.hidden = fmt.Errorf("damage in the log may hide groups: %w", wal.ErrCorrupt)
	}

	groups := make([]event.Group, 0, len(found.Groups)+len(found.Damaged))
	drafts := map[string]bool{} // names of the files with large payloads to which log entries still refer
	for i := range found.Groups {
		if err := s.interrupted(); err != nil {
			return nil, err
		}
		groups = append(groups, s.recoverGroup(found.Groups[i], nil, drafts))
	}
	for i := range found.Damaged {
		groups = append(groups, s.recoverGroup(wal.Group{ID: found.Damaged[i].Group}, found.Damaged[i].Err, drafts))
	}
	orphans, err := s.orphans(groups)
	if err != nil {
		return nil, err
	}
	groups = append(groups, orphans...)

	// Two kinds of error fail the whole start, because they do not prove that the group's data is lost.
	for i := range groups {
		err := groups[i].Damage
		switch {
		case s.options.Patient && errors.Is(err, vfs.ErrIO):
			// A read error may pass, and the caller will try again.
			return nil, fmt.Errorf("group %d: %w", groups[i].ID, err)
		case errors.Is(err, errInaccessible):
			// A cluster would replace the replica, although it is probably intact and may be needed for a majority.
			return nil, fmt.Errorf("%s: %w; this is no sign of damage: check the owner and permissions of the files, the limit on "+
				"open files (ulimit -n) and the free space, then start again", GroupDir(groups[i].ID), err)
		}
	}

	slices.SortFunc(groups, func(a, b event.Group) int {
		if a.ID < b.ID {
			return -1
		}
		return 1
	})
	return groups, errors.Join(s.sweepDrafts(groups, drafts), s.reap())
}

// orphans finds groups that have files but no log. Either they were dropped and their files not yet moved, or the log has lost them; only
// the catalog can tell.
func (s *Storage) orphans(known []event.Group) ([]event.Group, error) {
	names, err := s.fs.List(path.Join(s.dir, "groups"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}

	var orphans []event.Group
	for _, name := range names {
		id, err := strconv.ParseUint(name, 16, 64)
		same := func(g event.Group) bool { return g.ID == ident.Group(id) }
		if err != nil || slices.ContainsFunc(known, same) {
			continue
		}
		lost := fmt.Errorf("the log has no trace of the group: %w", wal.ErrCorrupt)
		orphans = append(orphans, event.Group{ID: ident.Group(id), NextBlock: 1, Damage: lost, Incomplete: true})
	}
	return orphans, nil
}

// recoverGroup reads the checkpoint of a group and finds its blocks. damage is what the log has reported for the group, or nil. Damage ends
// up in the result, and the group's data stays as it is. Each stage runs only if the earlier stages have succeeded.
func (s *Storage) recoverGroup(log wal.Group, damage error, drafts map[string]bool) event.Group {
	g := event.Group{ID: log.ID, Log: log, NextBlock: 1, Damage: damage}
	files := s.files(log.ID)
	state, err := s.loadCheckpoint(log.ID, files)
	noCheckpoint := err == nil && state.Index == 0
	if err == nil && state.Index < log.Compact {
		// The log gave up entries only once a checkpoint covered them, so a newer checkpoint has been lost.
		err = fmt.Errorf("the newest readable checkpoint is at index %d, the log begins after index %d: %w",
			state.Index, log.Compact, checkpoint.ErrCorrupt)
	}

	// The earlier process may have been killed before it synced this checkpoint. This process is about to delete files and entries that the
	// checkpoint makes unnecessary, so it syncs the checkpoint first.
	//
	// That can wait if the checkpoint is at the very index up to which the log is compacted. The log is compacted only up to a durable
	// checkpoint, so either this checkpoint is durable, or the one before it covers the same entries. The store makes up for the sync
	// before the next Save.
	aheadOfCompaction := state.Index > log.Compact
	fromSnapshot := installNumber(state.Meta) != 0
	if err == nil && (aheadOfCompaction || fromSnapshot) {
		state, err = syncCheckpoint(files.checkpoints, state, log.Compact)
	}
	if err == nil {
		err = s.resumeInstall(log.ID, files, &state) // a crash may have interrupted the installation of a snapshot
	}

	var blockDamage error
	if err == nil {
		g.Checkpoint = state
		load := files.blocks.Load
		if installNumber(state.Meta) == 0 { // not fromSnapshot, because syncCheckpoint may have gone back to an installed checkpoint
			load = func(states []msgstore.BlockState) ([]msgstore.BlockInfo, error) {
				return files.blocks.LoadOwn(states, s.options.BlockBytes)
			}
		}
		err = loadBlocks(load, &g)
		if errors.Is(err, msgstore.ErrCorrupt) {
			// If only the messages in some blocks are damaged, the replica can run and fetch those messages from other replicas.
			repairErr := loadBlocks(files.blocks.LoadForRepair, &g)
			if repairErr == nil {
				blockDamage = err
				err = nil
			}
		}
	}
	if err == nil {
		err = s.recoverDrafts(files, &g, drafts)
	}
	if err == nil {
		err = s.noteLeftover(files)
	}
	if err == nil {
		g.Unremoved, err = hasUnremoved(files.blocks, &g)
	}

	if err != nil && !isDamage(err) {
		err = fmt.Errorf("%w: %w", errInaccessible, err)
	}
	// Only one cause is reported. Damage to the log comes first, and damage that can be repaired in place comes last.
	if err != nil && g.Damage == nil {
		g.Damage = err
		g.Incomplete = noCheckpoint || msgstore.IsMissing(err)
	}
	if blockDamage != nil && g.Damage == nil {
		g.Damage = blockDamage
		g.Repairable = true
	}
	return g
}

// syncCheckpoint makes a loaded checkpoint durable. If the disk does not take its last update, the result is the checkpoint that the device
// has. The log, which is compacted up to the given index, still has the entries since then.
func syncCheckpoint(store *checkpoint.Store, loaded checkpoint.State, compacted uint64) (checkpoint.State, error) {
	failure := store.Sync()
	if failure == nil {
		return loaded, nil
	}
	stored, err := store.LoadFromDevice()
	if err != nil || stored.Index < compacted {
		return loaded, failure
	}
	return stored, nil
}

// errInaccessible marks an error that says nothing about a group's data, such as a lack of permission or of file descriptors.
var errInaccessible = errors.New("cannot access the files")

// isDamage reports whether err shows that data is wrong, missing or unreadable.
func isDamage(err error) bool {
	signs := []error{
		record.ErrCorrupt, record.ErrTorn, checkpoint.ErrVersion, msgstore.ErrVersion, vfs.ErrIO, vfs.ErrNotExist, io.ErrUnexpectedEOF,
	}
	return slices.ContainsFunc(signs, func(sign error) bool { return errors.Is(err, sign) })
}

// loadBlocks finds the message blocks that a checkpoint refers to.
func loadBlocks(load func([]msgstore.BlockState) ([]msgstore.BlockInfo, error), g *event.Group) error {
	states, next, err := msgstore.DecodeState(event.IndexState(&g.Checkpoint))
	if err != nil {
		return fmt.Errorf("%w: %w", checkpoint.ErrCorrupt, err)
	}
	g.NextBlock = next
	g.Blocks, err = load(states)
	return err
}

// hasUnremoved reports whether there are files of blocks that had left the index before the checkpoint.
func hasUnremoved(files *msgstore.Files, g *event.Group) (bool, error) {
	ids, err := files.List()
	kept := make(map[msgstore.BlockID]bool, len(g.Blocks))
	for i := range g.Blocks {
		kept[g.Blocks[i].State.ID] = true
	}
	return slices.ContainsFunc(ids, func(id msgstore.BlockID) bool { return id < g.NextBlock && !kept[id] }), err
}

// drop moves the files of a group that has ended into the quarantine. They are deleted now with op.Reap, otherwise by a later start.
func (s *Storage) drop(op *event.Op) error {
	id := op.Group
	if op.Again {
		return s.tryRemoval(id, s.shard(id).undropped[id])
	}
	g, err := s.shard(id).release(id)
	if err != nil {
		return err
	}
	if len(op.Asides) > 0 {
		if err := s.moveGroupAside(&op.Asides[0]); err != nil {
			// The cause is not wrapped, because a vfs.Retriable error would promise another attempt. Only settleAsides makes one.
			return fmt.Errorf("move them to %s: %v; restart the server to finish that", op.Asides[0].Dir, err)
		}
		return nil
	}
	return s.tryRemoval(id, &removal{dir: g.dir, deleteNow: op.Reap, unerased: g.blocks.Unerased()})
}

// removal is the work of a Drop.
type removal struct {
	dir       string // where the files are now
	deleteNow bool
	unerased  []msgstore.BlockID
}

// tryRemoval does what is left of a removal, which may be nil. After a passing error, it keeps the removal for another attempt.
func (s *Storage) tryRemoval(id ident.Group, r *removal) error {
	if r == nil {
		return nil
	}
	delete(s.shard(id).undropped, id)
	err := s.remove(id, r)
	if vfs.Retriable(err) {
		s.shard(id).undropped[id] = r
	}
	return err
}

// remove moves the files into the quarantine, unless an earlier attempt has done so, and deletes them if that is due.
func (s *Storage) remove(id ident.Group, r *removal) (err error) {
	if r.dir == path.Join(s.dir, GroupDir(id)) {
		if _, err := s.fs.List(r.dir); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		r.dir, err = s.quarantine(id, r.dir)
	} else {
		// The move must be durable before a file goes, or a crash could bring back a part of the group.
		err = errors.Join(s.fs.SyncDir(path.Dir(path.Join(s.dir, GroupDir(id)))), s.fs.SyncDir(path.Dir(r.dir)))
	}
	if !r.deleteNow {
		return err
	}
	// A full disk may have no room for the move. The files are then deleted where they are.
	if err != nil && !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}

	fsys, dir := s.shard(id).fs, r.dir
	unerased := msgstore.NewFiles(fsys, dir+"/"+blocksDir, id).Shred(r.unerased)
	if _, err := reapTree(fsys, dir, math.MaxInt); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(unerased, fmt.Errorf("delete %s: %w", dir, err))
	}
	return errors.Join(unerased, s.fs.SyncDir(path.Dir(dir)))
}

// quarantine durably moves the directory of a group into the quarantine. It returns where the directory is, also after an error.
func (s *Storage) quarantine(id ident.Group, dir string) (string, error) {
	quarantine := path.Join(s.dir, quarantineDir)
	if err := vfs.MakeDir(s.fs, quarantine); err != nil {
		return dir, err
	}
	name, err := freeName(s.fs, quarantine, strconv.FormatUint(uint64(id), 16))
	if err != nil {
		return dir, err
	}
	if err := s.fs.Rename(dir, name); err != nil {
		return dir, fmt.Errorf("move group %d to the quarantine: %w", id, err)
	}
	if err := s.fs.SyncDir(path.Dir(dir)); err != nil {
		return name, err
	}
	return name, s.fs.SyncDir(quarantine)
}

const quarantineDir = "dropped"

// freeName returns the name of a directory that does not exist: a group may end, begin again and end again.
func freeName(fsys vfs.FS, dir, prefix string) (string, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return "", fmt.Errorf("list %s: %w", dir, err)
	}
	name := prefix
	for n := 1; slices.Contains(names, name); n++ {
		name = prefix + "-" + strconv.Itoa(n)
	}
	return dir + "/" + name, nil
}

// Undeleted returns an error for each directory of a deleted group that Open could not remove, for example because another program has put
// a folder into it. Such a directory only takes space.
func (s *Storage) Undeleted() []error { return s.undeleted }

// reap removes what the quarantine holds: groups whose end was committed in an earlier run.
func (s *Storage) reap() error {
	quarantine := path.Join(s.dir, quarantineDir)
	names, err := s.fs.List(quarantine)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list %s: %w", quarantine, err)
	}
	left := ReapMax
	for _, name := range names {
		group, _, _ := strings.Cut(name, "-")
		if _, err := strconv.ParseUint(group, 16, 64); err != nil {
			continue // somebody else has put it there
		}
		left, err = reapTree(s.fs, quarantine+"/"+name, left)
		if err == nil {
			continue
		}
		err = fmt.Errorf("delete %s/%s, which is no longer needed: %w; delete it by hand", quarantine, name, err)
		if errors.Is(err, vfs.ErrIO) {
			return err
		}
		s.undeleted = append(s.undeleted, err)
	}
	return nil
}

// reapTree removes the files of one group, at most left of them, and returns how many may still be removed. The layout
// is two levels deep: the checkpoint and the directory of blocks. An entry that cannot be removed does not keep the others from being
// removed, unless the disk fails.
func reapTree(fsys vfs.FS, dir string, left int) (int, error) {
	names, err := fsys.List(dir)
	if err != nil {
		if !errors.Is(err, vfs.ErrIO) && fsys.Remove(dir) == nil {
			return left, nil // it was a file with the name of a group
		}
		return left, fmt.Errorf("list %s: %w", dir, err)
	}

	var first error
	remove := func(name string) (diskFailure error) {
		err := fsys.Remove(name)
		if errors.Is(err, vfs.ErrIO) {
			return err
		}
		first = cmp.Or(first, err)
		return nil
	}
	for _, name := range names {
		inner, err := fsys.List(dir + "/" + name)
		// Only a symbolic link can be removed while it lists files. Those files are somebody else's, unless they are the group's blocks.
		if len(inner) > 0 && name != blocksDir {
			err := fsys.Remove(dir + "/" + name)
			if err == nil {
				continue
			}
			if errors.Is(err, vfs.ErrIO) {
				return left, err
			}
		}
		if err == nil {
			for _, file := range inner {
				if left == 0 {
					return 0, nil
				}
				left--
				if err := remove(dir + "/" + name + "/" + file); err != nil {
					return left, err
				}
			}
		}
		if err := remove(dir + "/" + name); err != nil {
			return left, err
		}
	}
	err = remove(dir)
	return left, cmp.Or(err, first)
}
