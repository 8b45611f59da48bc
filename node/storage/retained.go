package storage

import "weir/spec/ident"

// retains reports whether a group, whose checkpoint has just been saved, may have files that this checkpoint does not refer to. A failure
// of the disk counts as such a file, so that the caller asks again.
func (s *Storage) retains(id ident.Group) bool {
	g := s.files(id)
	for _, p := range s.shard(id).pins { // order-free: any one will do
		if p.group == id && p.state != nil {
			return true // it may be an older checkpoint
		}
	}

	staged, err := s.incoming(g)
	if len(staged) > 0 {
		g.leftover = max(g.leftover, 1) // in case an earlier removal has failed
	}
	// The directory of the group no longer lists the snapshots that were removed.
	if err != nil || len(staged) > 0 || g.fs.SyncDir(g.dir) != nil {
		return true
	}

	spared, err := g.blocks.SyncRemovals()
	return spared || err != nil
}
