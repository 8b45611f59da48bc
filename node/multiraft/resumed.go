package multiraft

import (
	"slices"

	"weir/model/rules"
	"weir/node/event"
)

// Raft shows a replica that the others have lost its entries only if a leader sends it others in their place. A replica that gets a
// snapshot, or that the catalog has ended, needs other evidence before its data goes.

// noteResumed tells all servers of a stream's first election since the start, if this server has won it and a newer log may exist.
func (gs *Groups) noteResumed(g *Group) {
	r := g.Replica
	inDoubt := g.history.wentBack || gs.positions.blind && !r.SoleVoter()
	if g.Entry == nil || g.history.hadLeader || !r.IsLeader() || !inDoubt {
		return
	}

	at := event.Position{Created: g.created(), Resumed: event.Election{Term: r.Term(), After: r.Last().Index}}
	gs.positions.witness(g.ID, at)
	gs.sendToWitnesses(appendPosition(nil, g.ID, at))
}

// resumed returns the last election of a stream that any server has noted, or zero.
func (gs *Groups) resumed(g *Group) event.Election {
	if at := gs.positions.witnessed[g.ID]; at.Created == g.created() {
		return at.Resumed
	}
	return event.Election{}
}

// leftBehind reports whether a leader was elected without entries that the local replica had committed.
func (gs *Groups) leftBehind(g *Group) bool {
	own, election := g.Replica.Committed(), gs.resumed(g)
	return own.Term < election.Term && own.Index > election.After
}

// unsurpassed reports whether a voter has been out of touch since the start, and no server has reported more than it has committed.
// Whoever has removed it has more, unless that one is down or on an old volume.
func (gs *Groups) unsurpassed(g *Group) bool {
	own := g.Replica.Committed()
	if g.history.hadLeader || own.Index == 0 || !g.Replica.Votes() || !gs.catalog.Version().Has(rules.LogPositions) {
		return false
	}
	for _, r := range gs.positions.reports { // order-free: any one will do
		if own.Before(g.positionIn(r.committed)) {
			return false
		}
	}
	return true
}

// dropMovedAway drops the replicas that the catalog has ended while reports were missing.
func (gs *Groups) dropMovedAway() {
	for _, g := range slices.Clone(gs.running) {
		if g.Entry != nil && !gs.placedHere(g.Entry) {
			gs.applyPlacement(g, g.Entry)
		}
	}
}
