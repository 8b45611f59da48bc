package multiraft

import (
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node/internal/peers"
	"weir/node/multiraft/internal/diskwatch"
	"weir/node/multiraft/internal/succession"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Leadership cannot go round in circles as long as no leader thinks worse of itself than the others think of it. So each handicap that
// ownHandicaps admits must also be found by candidates, on the other servers.

// unusableFor is how long it counts against a replica that another could not restore its snapshot. The fault may be the receiver's.
const unusableFor = time.Minute

// noteUnusable records that another replica could not restore the group's snapshot.
func (h *handovers) noteUnusable(g *Group) {
	g.handover.unusableUntil = h.now() + unusableFor
	h.watch(g)
}

// refuses reports whether the server's storage limit has lately kept a message out of a stream.
func (h *handovers) refuses(g *Group) bool {
	at := time.Duration(g.Refusals().Server.At)
	return at != 0 && h.now()-at < limitInterval
}

// noteRefusing reviews a stream as soon as it refuses, since all publishes until the next tick would fail. A new leader does wait for that:
// the others may have reached their limits too, and not have said so yet.
func (h *handovers) noteRefusing(g *Group) {
	if g.handover.tenure.Held(h.now()) > limitInterval {
		h.review(g, 0, 0)
	}
}

// replicaHandicaps returns the handicaps of a local replica that the others on this server need not share.
func (h *handovers) replicaHandicaps(g *Group) (set succession.Handicaps) {
	damaged := g.Health.Fetches()
	if damaged {
		set |= succession.Damaged
	}

	// A failed checkpoint matters only if a repair needs it, or before the replica has to refuse messages.
	needsCheckpoint := damaged || g.Replica.Checkpoints.UnsavedBytes() >= h.config.unsavedLimit()/2
	if needsCheckpoint && g.unsavable() || h.now() < g.handover.unusableUntil {
		set |= succession.NoSnapshot
	}

	// Replicas tend to reach their limits together, so a stream stays until it has refused a message.
	if h.refuses(g) && h.overLimit(g.Entry.Config.Storage) {
		set |= succession.NoRoom
	}
	return set
}

// ownHandicaps returns the handicaps of this server as the leader of a group.
func (h *handovers) ownHandicaps(g *Group) succession.Handicaps {
	set, slow := h.replicaHandicaps(g), h.outpaced(g)
	if slow {
		set |= succession.Slow
	}
	if h.announced.DiskFull {
		set |= succession.NoRoom
	}
	if h.journal.Full() != nil || slow && h.disk.State().Stalled() {
		set |= succession.Unready
	}
	if g.Replica.Stalled() {
		set |= succession.Stalled
	}
	if h.step.Phase.Leaving() {
		set |= succession.Stopping
	}
	return set
}

// candidates returns the other members that could take over from this leader.
func (h *handovers) candidates(g *Group) (others []succession.Member) {
	r, slow := g.Replica, h.outpaced(g)
	for _, m := range r.EffectiveMembers() {
		p := h.peers.Get(m.Server)
		progress, _ := r.Progress(m.ID)
		if !eligible(m, p) || !progress.Active {
			continue
		}

		set := announcedHandicaps(p, g)
		if h.lags(g, p) || slow && !h.disk.confirmedSlower(p.ID) {
			set |= succession.Slow
		}
		// Its disk may have stalled at the same time, unless it has synced what this one could not.
		if r.Stalled() && progress.Match < r.LastIndex() {
			set |= succession.Stalled
		}
		if h.placement.Outgoing(g.ID, m.ID) {
			set |= succession.Outgoing
		}
		others = append(others, succession.Member{ID: m.ID, Server: p.ID, Handicaps: set, Hubs: h.hubs(g, p.ID), Match: progress.Match})
	}
	return others
}

// eligible reports whether a member may take over a leadership once it answers. p is its server, or nil if that is not connected.
func eligible(m replica.Member, p *peers.Peer) bool {
	// One that cannot sync its vote would only depose this leader.
	return p != nil && !m.Learner && !p.Hello.Leaving && !p.Hello.Disk.LogStalled
}

// expectsSuccessor reports whether a group has a successor, or is about to have one. After each check of the quorum, Raft counts even
// healthy followers as inactive until they answer the next heartbeat.
func (h *handovers) expectsSuccessor(g *Group) bool {
	return slices.ContainsFunc(g.Replica.EffectiveMembers(), func(m replica.Member) bool {
		p := h.peers.Get(m.Server)
		progress, _ := g.Replica.Progress(m.ID)
		return eligible(m, p) && (progress.Active || !p.Silent)
	})
}

// announcedHandicaps returns what another server has said of its replica of a group.
func announcedHandicaps(p *peers.Peer, g *Group) (set succession.Handicaps) {
	t := &p.Hello.Troubles
	overLimit := t.StoreFull
	if g.Entry != nil && g.Entry.Config.Storage == jsapi.MemoryStorage {
		overLimit = t.MemoryFull
	}

	if t.DiskFull || overLimit && g.Entry != nil {
		set |= succession.NoRoom
	}
	if t.HasDamage(g.ID) {
		set |= succession.Damaged
	}
	if t.Truncated || slices.Contains(t.NoSnapshot, g.ID) {
		set |= succession.NoSnapshot
	}
	if !dependable(p, g.ID) {
		set |= succession.Unready
	}
	return set
}

// announce tells the other servers if this one's troubles have changed.
func (h *handovers) announce() {
	t := peerwire.Troubles{
		DiskFull:  h.journal.Short() != nil || h.journal.Full() != nil,
		StoreFull: h.overLimit(jsapi.FileStorage), MemoryFull: h.overLimit(jsapi.MemoryStorage),
	}
	list := func(groups *[]ident.Group, g *Group) {
		if len(*groups) == impairedMax {
			t.Truncated = true
			return
		}
		*groups = append(*groups, g.ID)
	}

	h.watched = slices.DeleteFunc(h.watched, func(g *Group) bool {
		g.handover.watched = h.groups.has(g) && g.Replica != nil && (g.unsavable() || h.replicaHandicaps(g) != 0)
		return !g.handover.watched
	})
	for _, g := range h.watched {
		set := h.replicaHandicaps(g)
		if set&succession.Damaged != 0 {
			list(&t.Damaged, g)
		}
		if set&succession.NoSnapshot != 0 {
			list(&t.NoSnapshot, g)
		}
	}

	if !t.Equal(&h.announced) {
		h.announced = t
		h.placement.Introduce()
	}
}

// overLimit reports whether the replicas on this server exceed its limit for a type of storage.
func (h *handovers) overLimit(storage jsapi.StorageType) bool {
	limits := h.accounts.serverLimits()
	return limits != nil && h.usage.book.OverLimit(storage, limits)
}

// outpaced reports whether the members with clearly faster disks are a majority. Otherwise an election, and every commit after it, would
// still wait for a slow disk.
func (h *handovers) outpaced(g *Group) bool {
	if len(h.disk.slowerThan) == 0 {
		return false
	}

	voters, faster := 0, 0
	for _, m := range g.Replica.Members() {
		if m.Learner {
			continue
		}
		voters++
		if h.disk.confirmedSlower(m.Server) && dependable(h.peers.Get(m.Server), g.ID) {
			faster++
		}
	}
	if own := h.disk.State(); own.StoreStalled && !own.LogStalled {
		faster++ // a follower needs only its log
	}
	return faster > voters/2
}

// lags reports whether a voter of the group has a much faster disk than that server.
func (h *handovers) lags(g *Group, p *peers.Peer) bool {
	outpaces := func(m replica.Member) bool {
		other := h.peers.Get(m.Server)
		return !m.Learner && dependable(other, g.ID) && diskwatch.Lags(p.Hello.Disk, other.Hello.Disk)
	}
	return diskwatch.Lags(p.Hello.Disk, h.disk.State()) || slices.ContainsFunc(g.Replica.Members(), outpaces)
}
