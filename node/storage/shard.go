package storage

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/cryptfs"
	"weir/disk/msgstore"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/node/event"
	"weir/spec/ident"
)

// shard holds the files of the groups of one queue (event.ShardOf). Shards share only the reserve for a full disk, so they can work at the
// same time.
type shard struct {
	fs       vfs.FS // its own, because an encrypting one serves one caller at a time
	dir      string
	secrets  *record.Source // of checkpoints, and of the blocks that a catch-up copies
	groups   map[ident.Group]*groupFiles
	encodeS2 func(dst, src []byte) []byte // see Options
	// undropped has the groups that have ended, but whose files a passing error has kept.
	undropped map[ident.Group]*removal

	open      []*groupFiles // whose files may be open, least recently used first
	openFiles int           // the sum of groupFiles.counted
	filesMax  int           // its share of Options.FilesOpenMax

	pins      map[event.PinID]*pin
	newestPin event.PinID

	locs  []msgstore.Loc // scratch space of fetchAll
	plain []byte         // scratch space of pack, kept from one piece of an archive to the next
}

// Gate lets one shard work alone while it uses or renews the reserve, whose space the others would take. A *sync.RWMutex is one.
type Gate interface {
	RLock()
	RUnlock()
	Lock()
	Unlock()
}

// openShards follows openFormat, which finds the keys.
func (s *Storage) openShards() {
	for i := range s.shards {
		seed := s.options.Seed.Derive(fmt.Sprint("shard ", i))
		s.shards[i] = shard{
			encodeS2:  s.options.EncodeS2,
			fs:        s.encrypting(withProgress(s.plainFS, event.FirstShardQueue+event.DiskQueue(i), s.options.Progress), seed.Derive("encryption")),
			dir:       s.dir,
			secrets:   record.NewSource(seed.Derive("checkpoints")),
			groups:    map[ident.Group]*groupFiles{},
			undropped: map[ident.Group]*removal{},
			filesMax:  (s.options.FilesOpenMax + event.StoreShards - 1) / event.StoreShards,
			pins:      map[event.PinID]*pin{},
		}
	}
}

// encrypting adds encryption to a file system, if the directory has it.
func (s *Storage) encrypting(base vfs.FS, seed record.Seed) vfs.FS {
	if s.keys == nil {
		return base
	}
	return cryptfs.New(base, s.keys, seed)
}

func (s *Storage) shard(id ident.Group) *shard { return &s.shards[event.ShardOf(id)] }

func (s *Storage) files(id ident.Group) *groupFiles { return s.shard(id).files(id) }

// alone runs a part of an operation while no other shard works.
func (s *Storage) alone(work func()) {
	if gate := s.options.Gate; gate != nil {
		gate.RUnlock()
		defer gate.RLock()
		gate.Lock()
		defer gate.Unlock()
	}
	work()
}

// files returns the files of a group, and closes those of another group when many are open.
func (s *shard) files(id ident.Group) *groupFiles {
	g := s.groups[id]
	if g == nil {
		dir := path.Join(s.dir, GroupDir(id))
		g = &groupFiles{
			fs:          s.fs,
			encodeS2:    s.encodeS2,
			dir:         dir,
			checkpoints: s.newCheckpoints(id),
			blocks:      msgstore.NewFiles(s.fs, dir+"/"+blocksDir, id),
		}
		s.groups[id] = g
		delete(s.undropped, id) // the group is back, and the directory belongs to its new replica
	}
	if n := len(s.open); n > 0 {
		last := s.open[n-1]
		if last == g {
			return g
		}
		s.count(last, last.blocks.OpenFiles()+1) // and the checkpoint
	}
	s.open = slices.DeleteFunc(s.open, func(o *groupFiles) bool { return o == g })
	s.count(g, 0)
	for len(s.open) >= GroupsOpenMax/event.StoreShards || s.filesMax > 0 && s.openFiles > s.filesMax {
		s.closeOldest()
	}
	s.open = append(s.open, g)
	return g
}

func (s *shard) newCheckpoints(id ident.Group) *checkpoint.Store {
	return checkpoint.NewStore(s.fs, path.Join(s.dir, GroupDir(id), "checkpoint"), id, s.secrets)
}

// count records how many files a group has open.
func (s *shard) count(g *groupFiles, files int) {
	s.openFiles += files - g.counted
	g.counted = files
}

// closeOldest closes the files of the least recently used group. The files of a snapshot that the group receives stay open: there are only
// a few transfers at a time, and transfers that interrupted each other might never finish.
func (s *shard) closeOldest() {
	g := s.open[0]
	// An error here recurs, and is reported, when the group is saved.
	_ = g.blocks.Release()
	_ = g.checkpoints.Close()
	s.count(g, 0)
	s.open = slices.Delete(s.open, 0, 1)
}

// GroupsOpenMax bounds the groups whose files are open at a time.
const GroupsOpenMax = 1024

// close ends all pins and closes all files.
func (s *shard) close() (err error) {
	for _, id := range slices.Sorted(maps.Keys(s.pins)) {
		s.unpin(id)
	}
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		g := s.groups[id]
		err = errors.Join(err, g.leave(), g.checkpoints.Close(), g.blocks.Close())
	}
	return err
}

// release closes the files of a group, and forgets it.
func (s *shard) release(id ident.Group) (*groupFiles, error) {
	g := s.groups[id]
	if g == nil {
		g = s.files(id)
	}
	s.unpinGroup(id)
	_ = g.leave() // its files go with the group
	delete(s.groups, id)
	s.open = slices.DeleteFunc(s.open, func(o *groupFiles) bool { return o == g })
	s.count(g, 0)
	return g, errors.Join(g.checkpoints.Close(), g.blocks.Close())
}
