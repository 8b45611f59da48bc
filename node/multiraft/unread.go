package multiraft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"weir/disk/wal"
	"weir/node/event"
	"weir/node/replica"
	"weir/spec/ident"
)

// The entries that no checkpoint covers may not fit into memory, for example if a larger machine wrote them. So under a memory limit the
// log leaves them on the disk. Open then reads the committed ones a record at a time, applies them, and writes their blocks as it goes.
//
// All of them were verified a moment ago. If one cannot be read again, the start fails, and the next one decides whether that is damage.

// readUnread is event.Replayer.Read. After an error it returns nil, and Open fails.
func (gs *Groups) readUnread(found *event.Group, index uint64) []wal.Entry {
	entries, err := gs.config.Replayer.Read(found, index)
	if err != nil {
		gs.recovery.readErr = cmp.Or(gs.recovery.readErr, fmt.Errorf("replay the log of group %d: %w; start again", found.ID, err))
		return nil
	}
	return entries
}

// unreadFrom returns the unread entries from an index on.
func (gs *Groups) unreadFrom(found *event.Group, index uint64) (entries []wal.Entry) {
	for index = max(index, found.Log.Unread.First); index <= found.Log.Unread.Last && gs.recovery.readErr == nil; {
		record := gs.readUnread(found, index)
		entries = append(entries, record...)
		index += uint64(len(record))
	}
	return entries
}

// recoveredTerm returns the term of a recovered entry, or 0 if the log does not have it.
func (gs *Groups) recoveredTerm(found *event.Group, index uint64) uint64 {
	entries := found.Log.Entries
	if u := found.Log.Unread; u != nil && u.First <= index && index <= u.Last {
		entries = gs.readUnread(found, index)
	}
	if at := slices.IndexFunc(entries, func(e wal.Entry) bool { return e.Index == index }); at >= 0 {
		return entries[at].Term
	}
	return 0
}

// planReplay divides the unread entries of a starting replica into those that it replays from the disk and those that Raft needs in memory.
func (gs *Groups) planReplay(g *Group, config *replica.Config, found *event.Group) error {
	log, saved := &config.Log, config.Snapshot
	if log.Unread == nil {
		return nil
	}

	// The commit index is written lazily, so the last append of every stream lies beyond it. But a sole member commits all that is durable.
	commit := log.HardState.Commit
	if !gs.config.clustered() && len(config.Members) == 1 && gs.config.Replayer.OnlyCommands(found) {
		commit = max(commit, log.Unread.Last)
	}

	continuesCheckpoint := saved.Index <= log.Compact || gs.recoveredTerm(found, saved.Index) == saved.Term
	if continuesCheckpoint {
		log.HardState.Commit = commit // also of the catalog, or its newest streams would start too late to replay from the disk
	}
	if g.ID == CatalogID || !continuesCheckpoint || commit <= saved.Index || commit > log.Unread.Last {
		log.Entries = gs.unreadFrom(found, saved.Index)
		return gs.recovery.readErr
	}

	log.Entries = gs.unreadFrom(found, commit+1)
	config.Replay = &replica.Replay{Index: commit, Term: gs.recoveredTerm(found, commit)}
	config.Replay.Read = func(index uint64) ([]wal.Entry, error) {
		if g.Index.Unwritten() >= min(KeepBytesMin, gs.config.CacheBytes) {
			gs.writeReplayed(g)
		}
		entries := gs.readUnread(found, index)
		return entries, gs.recovery.readErr
	}
	return gs.recovery.readErr
}

// endReplay writes the rest of a stream's blocks if they are too much together with those of other streams.
func (gs *Groups) endReplay(g *Group) {
	if gs.checkpointer.countUnwritten(g); gs.checkpointer.mustWrite(g) {
		gs.writeReplayed(g)
	}
}

// writeReplayed writes the blocks of a stream at once, and frees their memory.
func (gs *Groups) writeReplayed(g *Group) {
	gs.config.Replayer.Keep(&event.Op{Kind: event.Keep, Group: g.ID, Blocks: gs.checkpointer.takeWrites(g)})
	g.Index.Evict(0)
}

// recordNewStreams lets the next Open start the streams that the catalog has just placed here. Without the commit of that entry they would
// have to wait for its leader, with all their entries in memory.
func (gs *Groups) recordNewStreams() {
	if gs.recovery.commitDue && gs.journal.HasWrites() {
		gs.writeCatalogCommit()
	}
}

// readRemaining reads the entries of the groups that may start later, because the log is about to change.
func (gs *Groups) readRemaining() {
	waiting := map[ident.Group]*event.Group{}
	maps.Copy(waiting, gs.recovery.unclaimed)
	for id, g := range gs.byID { // order-free: fills a map
		if g.life.kept != nil {
			waiting[id] = g.life.kept
		}
	}

	for _, id := range slices.Sorted(maps.Keys(waiting)) {
		if found := waiting[id]; found.Log.Unread != nil && (found.Damage == nil || found.Repairable) {
			found.Log.Entries = gs.unreadFrom(found, found.Checkpoint.Index)
			found.Log.Unread = nil
		}
	}
}
