package multiraft

import (
	"weir/disk/msgstore"
	"weir/model/meta"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Get returns the group with the given id, or nil.
func (gs *Groups) Get(id ident.Group) *Group { return gs.byID[id] }

// Named returns the group of the named stream, or nil.
func (gs *Groups) Named(account, stream string) *Group { return gs.byName[streamKey{account, stream}] }

// All returns the groups with a local replica, in the order in which they started. The caller must not modify the slice.
func (gs *Groups) All() []*Group { return gs.order }

// CatalogGroup returns the catalog's group, or nil without JetStream. It may have no replica.
func (gs *Groups) CatalogGroup() *Group { return gs.catalogGroup }

// Catalog returns the local copy of the catalog, which may be stale, or nil without JetStream.
func (gs *Groups) Catalog() *meta.Machine { return gs.catalog }

// LeaderSince returns the wall-clock time at which the group's leader was elected, or 0 if unknown.
func (gs *Groups) LeaderSince(group ident.Group) int64 { return gs.leaders.Since(group) }

// EachNewLeader calls do for each group whose leader has become known since the last call. A local replica that has not heard from
// that leader contacts it.
func (gs *Groups) EachNewLeader(do func(group ident.Group)) {
	gs.leaders.EachNew(func(id ident.Group) {
		gs.ticker.askLeader(gs.byID[id])
		do(id)
	})
}

// Recovering returns the number of groups that may still have to start; 0 once recovery is complete.
func (gs *Groups) Recovering() int {
	if gs.lifecycle.opened {
		return 0
	}
	return len(gs.lifecycle.recovered) + 1
}

// Removed reports whether this server was removed from its cluster.
func (gs *Groups) Removed() bool { return gs.placement.Removed() }

// Describe adds the catalog's fields to a handshake.
func (gs *Groups) Describe(h *peerwire.Hello) { gs.placement.Describe(h) }

// Online reports whether a server can be reached.
func (gs *Groups) Online(id ident.Server) bool {
	return id == gs.config.Server || gs.peers.Get(id) != nil
}

// LeasesEnd returns the monotonic time by which all current read leases will have expired, or 0 if leases are off. A lease is shorter than
// an election timeout by more than the tolerated clock drift.
func (gs *Groups) LeasesEnd() int64 {
	if gs.ticker.leaseNanos() == 0 {
		return 0
	}
	return gs.now.Mono + gs.config.electionNanos()
}

// Reads returns the numbers of queued and running disk reads.
func (gs *Groups) Reads() (waiting, underWay int) { return gs.reads.Waiting(), gs.reads.InFlight() }

// CanRead reports whether another message of a stream may be read from the disk.
func (gs *Groups) CanRead(g *Group) bool { return gs.reads.Admits(g.Account.Name()) }

// View returns a snapshot of a stream's message locations, and the block writes that must precede reading them. current reports whether the
// stream still uses the same index.
func (gs *Groups) View(g *Group) (view *msgstore.View, blocks []msgstore.BlockWrite, current func() bool) {
	index := g.Index
	if g.Durable() {
		blocks = gs.saver.takeWrites(g)
	}
	return index.View(), blocks, func() bool { return gs.byID[g.ID] == g && g.Index == index && !gs.transfers.Installing(g.ID) }
}

// Adopt starts the streams of an account that was just added or given JetStream. They exist if another server learned of the account first.
func (gs *Groups) Adopt(a *Account) { gs.lifecycle.adoptStreams(a) }

// Asleep returns a group that is not ticked although it is not quiescent, and would therefore never make progress. The simulator checks
// that there is none.
func (gs *Groups) Asleep() (ident.Group, bool) {
	for _, g := range gs.order {
		r := g.Replica
		alone := r.IsLeader() && len(r.Members()) == 1
		if gs.clustered() && !g.awake && !r.Quiesced() && !alone && r.Broken() == nil {
			return g.ID, true
		}
	}
	return 0, false
}
