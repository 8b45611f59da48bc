package storage

import (
	"path"
	"strconv"

	"weir/disk/checkpoint"
	"weir/spec/ident"
)

// preloaded is the checkpoint of a group, read while the log was being recovered.
type preloaded struct {
	store *checkpoint.Store
	state checkpoint.State
}

// startPreload begins to read the checkpoints of all groups, if Options.Beside allows it. The result waits for them.
func (s *Storage) startPreload() (wait func()) {
	if s.options.Beside == nil {
		return func() {}
	}
	s.options.Beside.Go(s.preload)
	return s.options.Beside.Wait
}

// preload writes nothing and ignores errors: recovery reads what is missing, and reports why.
func (s *Storage) preload() {
	names, err := s.fs.List(path.Join(s.dir, "groups"))
	if err != nil {
		return
	}
	s.preloaded = make(map[ident.Group]preloaded, len(names))
	for _, name := range names {
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil {
			continue
		}
		store := s.shard(ident.Group(id)).newCheckpoints(ident.Group(id))
		if state, err := store.LoadInto(s.options.Memory); err == nil {
			s.preloaded[ident.Group(id)] = preloaded{store, state}
		}
	}
}

// loadCheckpoint returns the checkpoint of a group whose files have not been used yet.
func (s *Storage) loadCheckpoint(id ident.Group, files *groupFiles) (checkpoint.State, error) {
	p, ok := s.preloaded[id]
	if !ok {
		return files.checkpoints.Load()
	}
	files.checkpoints = p.store
	return p.state, nil
}
