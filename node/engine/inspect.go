package engine

import (
	"weir/disk/wal"
	"weir/node/groups"
	"weir/node/replica"
)

// EachReplica visits the local replicas in the order in which they started. The simulator uses it to check invariants; visit must not
// modify them.
func (e *Engine) EachReplica(visit func(group wal.GroupID, r *replica.Replica)) {
	for _, g := range e.groups.All() {
		visit(g.ID, g.Replica)
	}
}

// Asleep is an invariant check for the simulator; see groups.Groups.Asleep.
func (e *Engine) Asleep() (wal.GroupID, bool) { return e.groups.Asleep() }

// Serves reports whether the server serves a group as its leader.
func (e *Engine) Serves(group wal.GroupID) bool {
	g := e.groups.Get(group)
	return g != nil && g.Leads()
}

// Misled returns a group that is served here without being led here. The simulator checks that there is none.
func (e *Engine) Misled() (wal.GroupID, bool) {
	for _, g := range e.groups.All() {
		if g.Serving() && !g.Replica.IsLeader() && g.Replica.Broken() == nil {
			return g.ID, true
		}
		if g.ID != groups.MetaID && e.desk.Serves(uint64(g.ID)) && !g.Serving() {
			return g.ID, true
		}
	}
	return 0, false
}
