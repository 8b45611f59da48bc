package replica

import (
	"cmp"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"weir/node/internal/budget"
	"weir/node/replica/raftwire"
)

// A leader keeps applied entries in memory until all followers have them. A follower keeps some of what its leader keeps, because it may
// become the leader. Whoever lags further needs a snapshot.
const (
	// LogTailBytesDefault is the default of Config.LogTailBytes, the bound for one group.
	LogTailBytesDefault = 16 << 20
	// LogTailsBytesMax is the total for a server above which groups keep less.
	LogTailsBytesMax = 256 << 20

	followerDivisor  = 4
	installingFactor = 8 // a follower that installs a snapshot should not need another one afterwards
)

// compactLog drops applied entries from memory if no follower needs them or if they exceed the bound.
func (r *Replica) compactLog() {
	applied := r.applier.raftIndex
	if r.members.sole {
		r.log.Compact(applied)
		return
	}
	limit := cmp.Or(r.config.LogTailBytes, LogTailBytesDefault)
	if !r.leader {
		r.log.Shrink(min(limit, r.tailRoom())/followerDivisor, applied)
		return
	}

	replicated, installing := applied, false
	r.node.WithProgress(func(_ uint64, _ raft.ProgressType, p tracker.Progress) {
		replicated = min(replicated, p.Match)
		installing = installing || p.RecentActive && p.Match+1 < r.log.First()
	})
	if installing {
		limit *= installingFactor
	}
	r.log.Compact(replicated)
	r.log.Shrink(min(limit, r.tailRoom()), applied)
}

// tailRoom returns what the other groups leave of the server's total. A group always has an equal share, since idle ones give nothing back.
func (r *Replica) tailRoom() int {
	load, total := r.config.Load, LogTailsBytesMax
	if r.config.LogTailBytes == 0 {
		total = load.Budget.Fit(budget.LogTails, total)
	}
	return max(total-(load.logBytes-r.log.Bytes()), total/max(load.replicas, 1))
}

// followCompaction drops the entries that the leader, who sent b, no longer keeps.
func (r *Replica) followCompaction(b *raftwire.Beat) {
	unneeded := b.Compacted
	if unneeded == 0 && b.Quiesce { // before rules.BeatNamesCompacted this was the only sign
		unneeded = b.Commit
	}
	if !r.writer.resetting() {
		r.log.Compact(min(unneeded, r.applier.raftIndex))
	}
}

// LogBytes returns the size of the durable entries that the replica has in memory.
func (r *Replica) LogBytes() int { return r.log.Bytes() }
