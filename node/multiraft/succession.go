package multiraft

import (
	"slices"

	"weir/node/replica"
	"weir/spec/ident"
)

// Normally a replica campaigns after an election timeout. Two cases skip the wait: a new group, and a closed connection to the leader's
// server, which the kernel reports as soon as the process dies.

// firstElectionTicks is how long the preferred leader of a new group campaigns on every tick.
const firstElectionTicks = 20

// successionTicks is how long the members take turns campaigning after their leader has disconnected.
const successionTicks = 8

// campaign starts an early election if one is due. The preferred leader of a new group keeps trying, because the others may learn of the
// group later.
func (t *ticker) campaign(g *Group) {
	if g.Replica == nil {
		return
	}
	if g.orphaned != 0 {
		t.takeTurn(g)
	}
	if g.createdTick == 0 {
		return
	}
	if t.ticks-g.createdTick > firstElectionTicks || g.Replica.Leader() != 0 || g.Replica.Applied().Index > 0 {
		g.createdTick = 0
		return
	}
	g.Replica.Campaign(t.groups)
}

// replaceLeader starts an election if the group's leader was on the disconnected server. The remaining voter with the lowest id campaigns at
// once. It loses if its log is behind or the others have not noticed the disconnect yet, so the turn passes on with each tick.
func (t *ticker) replaceLeader(g *Group, gone ident.Server) {
	r := g.Replica
	leader, ok := r.Member(r.Leader())
	if !ok || leader.Server != gone {
		return
	}
	t.awaken(g)
	r.ForgetLeader(t.groups)
	g.orphaned = t.ticks + 1
	t.takeTurn(g)
}

// takeTurn campaigns if it is the local replica's turn.
func (t *ticker) takeTurn(g *Group) {
	r := g.Replica
	turn := t.ticks + 1 - g.orphaned
	if r.Leader() != 0 || turn > successionTicks {
		g.orphaned = 0
		return
	}
	candidates := slices.DeleteFunc(slices.Clone(r.Members()), func(m replica.Member) bool {
		return m.Learner || !t.groups.Online(m.Server)
	})
	if len(candidates) > 0 && candidates[turn%uint64(len(candidates))].ID == r.ID() && !t.groups.leaving {
		r.Campaign(t.groups)
	}
}
