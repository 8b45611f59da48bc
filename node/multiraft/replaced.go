package multiraft

import (
	"errors"
	"fmt"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/multiraft/internal/volumes"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A replica that the catalog has replaced by a new one on this server keeps its data until the leader has said whether the cluster lacks
// any of it (volumes/inquiry.go). The group is groupReplaced meanwhile, and the new replica starts afterwards.

var errAwaitsLeader = errors.New("it has been replaced, and waits to hear from the leader whether its data is still needed")

// fateOf decides what becomes of the data of a running or fenced replica that the catalog has ended.
func (gs *Groups) fateOf(g *Group) volumes.Fate {
	// A digest shows that two states differ, but does not prove which of them is right.
	if stoppedForDigest := g.Health.Diverged() || g.replayErr != nil; stoppedForDigest {
		return volumes.Keep
	}

	fate := gs.volumes.Fate(g.onVolume(), g.life.kept != nil)
	switch {
	case fate != volumes.AskLeader:
		return fate
	case g.marks.Diverged:
		return volumes.Keep
	case g.givenUp(gs.step.Wall):
		return volumes.Delete // whatever its version, since it may have lacked room since before an upgrade
	case g.Stream.Version() < rules.Oldest:
		return volumes.Keep // the release that wrote it may not have marked a divergence
	case g.onVolume().Tip().Last.Index != g.Replica.LastIndex():
		return volumes.Keep // its log is being restarted
	}
	return volumes.AskLeader
}

// awaitLeader leaves the data of a replaced replica in place until volumesEnv.Answered. The group must be absent.
func (gs *Groups) awaitLeader(g *Group, tip volumes.Tip) {
	gs.markUnavailable(g, replaced, errAwaitsLeader)
	gs.capture(g)
	gs.volumes.Inquire(g.ID, tip)
}

// dropRecovered drops a recovered replica that an earlier process has seen replaced, and reports whether found is such a replica. It starts
// the replica for a moment, because only a running one shows the tip of its log. One that cannot start is left to dropUnstarted.
func (gs *Groups) dropRecovered(g *Group, found *event.Group) bool {
	mine, here := g.Entry.On(gs.config.Server)
	startable := found != nil && found.Damage == nil && g.Account != nil && g.Account.limits != nil
	if !startable || !here || !gs.config.clustered() || matchesCatalog(g.Entry, gs.config.Server, mine.ID, found) {
		return false
	}
	m, err := parseMetadata(g.Entry, found.Log.Meta)
	if err != nil || m.Replica == mine.ID {
		return false
	}
	config, err := jsapi.ParseStreamConfig(m.Config)
	if err != nil {
		return false
	}

	g.setStream(gs.newMachine(g.Entry, config, m.Version), gs.newIndex(g))
	g.Index.Restore(found.NextBlock, found.Blocks)
	if gs.startReplica(g, &replicaStart{machine: g.Stream, found: found, id: m.Replica, members: m.Members}) != nil {
		gs.markAbsent(g)
		return false
	}

	// The earlier process may have been about to quarantine it, so its failure to replay or its own election is no reason to delete it.
	fate := gs.fateOf(g)
	if fate == volumes.Delete && g.Replica.LastIndex() > 0 && !g.givenUp(gs.step.Wall) {
		fate = volumes.Keep
	}
	gs.dropReplica(g, fate)
	return true
}

// dropRemains drops the log and the files of a replica that could not start, and that the catalog has ended.
func (gs *Groups) dropRemains(g *Group) {
	remains := g.life.remains
	g.life.remains = damagedRemains
	if remains == divergedRemains {
		gs.setAside(g.Entry)
		return
	}
	gs.dropLog(g.ID)
	// Otherwise the files would stay until the next start, and the new replica may need their room.
	gs.drops[len(gs.drops)-1].Reap = remains == orphanedRemains
}

// remains says what is on the disk of a replica that could not start.
type remains uint8

const (
	// damagedRemains are corrupt or incomplete.
	damagedRemains remains = iota
	// divergedRemains have the mark Diverged. A wrong state can be the very reason why its checkpoint does not load.
	divergedRemains
	// orphanedRemains are files without a log, as a crash leaves them in the middle of their deletion.
	orphanedRemains
)

// remainsOf classifies a recovered replica, which may be nil.
func remainsOf(found *event.Group) remains {
	switch {
	case found == nil:
	case marksIn(found).Diverged:
		return divergedRemains
	case found.Incomplete && len(found.Log.Meta) == 0:
		return orphanedRemains
	}
	return damagedRemains
}

// Answered deletes or quarantines the data of a replaced replica, and starts its successor.
func (e volumesEnv) Answered(id ident.Group, goneOn bool) {
	gs, g := e.gs, e.gs.byID[id]
	assert.True(g.life.state == groupReplaced, "only a replaced replica asks the leader", uint64(id))

	// The leader has all entries, but its blocks may have lost messages that are intact here.
	keep := !goneOn || gs.placement.AllDamaged(g.Entry, gs.config.Server)
	if !keep {
		gs.step.Log(event.Info, fmt.Sprintf("Deleting this server's replaced copy of %s, because the leader has all its entries", g.describe()))
	}
	gs.checkpointer.noteEntriesSkipped()
	gs.deleteData(g, keep)
	gs.markAbsent(g)
	gs.applyPlacement(g, g.Entry)
}
