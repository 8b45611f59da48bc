package multiraft

import (
	"fmt"

	"weir/node/event"
	"weir/node/replica"
	"weir/spec/ident"
)

// An orderly stop records the digest of each group, and the next start must reach it again when it replays the log. If it does not, this
// release applies the entries otherwise than the one that wrote them, and what it would serve is not what clients were told.

// recordDigests has the digests of all groups saved, for the next start.
func (gs *Groups) recordDigests() {
	if gs.catalogGroup == nil {
		return
	}
	digests := map[ident.Group]event.StateDigest{}
	for id, found := range gs.recovery.unclaimed { // order-free: fills a map
		if found.AtStop.Index > 0 {
			digests[id] = found.AtStop
		}
	}
	for id, g := range gs.byID { // order-free: fills a map
		switch {
		case g.life.kept != nil:
			digests[id] = g.life.kept.AtStop
		case g.replayErr != nil: // another start must not accept what this one refused
			digests[id] = g.atStop
		case g.Durable() && g.Replica.Broken() == nil && !g.Health.Doubtful():
			mark := g.Replica.Applied()
			digests[id] = event.StateDigest{Replica: g.Replica.ID(), Index: mark.Index, Term: mark.Term, Digest: g.Replica.Machine().Digest()}
		}
	}
	gs.Submit(event.Op{Kind: event.SaveDigests, Ticket: gs.journal.Ticket(), Digests: digests})
}

// expectDigest makes a replica that is about to start replay its log up to the last orderly stop at once, if that lies ahead of it.
func (gs *Groups) expectDigest(g *Group, config *replica.Config, found *event.Group) {
	g.atStop = event.StateDigest{}
	g.replayErr = nil
	if found == nil || found.AtStop.Replica != config.ID || found.AtStop.Index <= config.Snapshot.Index {
		return
	}
	at := found.AtStop
	// With lazy syncs a power loss may have taken the entry back.
	if term := gs.recoveredTerm(found, at.Index); term != 0 && term == at.Term {
		g.atStop = at
		config.Log.HardState.Commit = max(config.Log.HardState.Commit, at.Index) // it was applied
	}
}

// verifyReplay is called after each entry, and stops a stream that has not reached the digest of the last orderly stop.
func (gs *Groups) verifyReplay(g *Group, r *replica.Replica) {
	if r.Machine().Applied() != g.atStop.Index {
		return
	}
	want := g.atStop
	// Under the old rule the process that stopped may have queued a longer sweep. Both remove the same messages.
	incomparable := g.Stream != nil && g.Stream.SweepsDependOnLoading()
	if r.Machine().Digest() == want.Digest || incomparable {
		g.atStop = event.StateDigest{}
		return
	}
	err := fmt.Errorf("replaying its log up to entry %d leads to another state than it had when the server was stopped; start the "+
		"release that last ran on this directory and report this, or delete the file \"digests\" there to accept the new state", want.Index)
	if g.ID == CatalogID && gs.config.clustered() {
		// The other servers may have the right one, and the comparison with them decides.
		gs.step.Log(event.Error, "Stream catalog may be wrong: "+err.Error())
		g.atStop = event.StateDigest{}
		return
	}
	g.replayErr = err
	r.Fail(err)
	if g.ID != CatalogID {
		gs.repairs.Condemn(g.ID, err)
	}
}
