package collector

import (
	"errors"
	"slices"
	"time"

	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// recoversByItself reports whether a stream's replica here is not current yet, and will be without an operator's access to this server.
func (v *Collector) recoversByItself(g *Group) bool {
	if v.env.Self().Cluster == "" || g.Orphan || g.Lost != "" || g.lacksSpace() {
		return false
	}

	if g.Damaged != nil {
		var defect *replica.Fault
		rebuilt := len(g.Entry.Replicas) > 1 && !errors.As(g.Damaged, &defect) && !errors.Is(g.Damaged, multiraft.ErrNotRebuilt)
		return rebuilt && (v.leaderOf(g) != 0 || v.expectsLeader(g))
	}

	switch behind, kind := v.behind(g); {
	case behind == "":
		return g.Repairing
	case kind == monitor.ProblemNoLeader:
		return v.expectsLeader(g)
	case g.LacksRoom:
		return true // a rollout that went on would take the stream's majority, and the leader can serve a purge
	default:
		return kind == monitor.ProblemCatchingUp
	}
}

// expectsLeader reports whether a stream without a leader can still get one. If all its servers that are left have had time for an election,
// too few of them have an intact replica.
func (v *Collector) expectsLeader(g *Group) bool {
	mayReturn := func(id ident.Server) bool {
		server := v.env.Catalog().Server(id)
		return server != nil && !server.Removed && !v.env.Contact(id).Online
	}
	uptime := time.Duration(v.step.Wall - v.env.Self().Server.StartNanos)
	return uptime < monitor.StartupGrace || slices.ContainsFunc(v.holders(g), mayReturn)
}
