package replica

import (
	"weir/disk/wal"
	"weir/node/replica/internal/raftlog"
)

// Replay describes committed entries that follow the checkpoint and are not in memory. Start applies them without Raft, whose log begins
// after them.
type Replay struct {
	// Index and Term identify the last one.
	Index, Term uint64
	// Read returns one or more entries from an index on. An error stops the replica.
	Read func(index uint64) ([]wal.Entry, error)
}

// replay applies the entries of Config.Replay.
func (r *Replica) replay(sink Sink) {
	replay := r.config.Replay
	r.config.Replay = nil

	r.advancing = true // Raft takes these entries for applied, so it must wait until they are
	defer func() { r.advancing = false }()

	var entries []wal.Entry
	for r.broken == nil && r.applier.index() < replay.Index {
		if len(entries) == 0 {
			var err error
			if entries, err = replay.Read(r.applier.index() + 1); err != nil {
				r.Fail(err)
				return
			}
		}
		r.applyNext(raftlog.FromWAL(entries[0]), sink)
		entries = entries[1:]
	}
}
