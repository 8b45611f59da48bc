package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A follower whose disk has filled takes no more entries, so it never gets to the purge that would free the disk. Only a snapshot can skip
// the messages in between, and Raft offers one only if the leader lacks the follower's next entry. So the leader drops that entry.

// stuckElections is the number of election timeouts between two looks at the followers.
const stuckElections = 5

// position is the last entry that a member is believed to have.
type position struct{ id, match uint64 }

// stuckWatch finds the followers that have taken no entry from one look to the next.
type stuckWatch struct {
	ticks  int
	behind []position // at the last look
}

// tickStuck makes a leader offer a snapshot to each follower that stands still, if Config.SnapshotMakesRoom agrees.
func (r *Replica) tickStuck() {
	w := &r.stuck
	if w.ticks++; w.ticks < stuckElections*r.config.ElectionTicks || r.config.SnapshotMakesRoom == nil {
		return
	}
	before := w.behind
	*w = stuckWatch{}
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		match := p.Match
		if p.State == tracker.StateProbe {
			match = p.Next - 1 // a new leader has no match until the follower takes an entry
		}
		if match < r.applier.raftIndex {
			w.behind = append(w.behind, position{id, match})
		}
	})
	for _, p := range w.behind {
		if m, ok := r.Member(p.id); ok && slices.Contains(before, p) && r.config.SnapshotMakesRoom(m.Server, p.match) {
			r.log.Compact(p.match + 1)
		}
	}
}
