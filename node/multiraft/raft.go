package multiraft

import (
	"errors"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/rules"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Groups is the replica.Sink of all replicas. Their Raft messages and changes of role are handled here, applied entries in apply.go.

// Send implements replica.Sink. The heartbeats of one step are coalesced per server.
func (gs *Groups) Send(r *replica.Replica, to replica.Member, m *pb.Message) {
	if b, ok := replica.BeatOf(r, m); ok {
		if p := gs.peers.Get(to.Server); p == nil || !p.Version().Has(rules.BeatNamesCompacted) {
			b.Compacted = 0
		}
		beats := gs.peers.Beats(to.Server)
		*beats = raftwire.AppendBeat(*beats, &b)
		return
	}
	p := gs.peers.Get(to.Server)
	if p == nil {
		r.Unreachable(to.ID)
		if m.GetType() == pb.MsgSnap {
			r.SnapshotDone(to.ID, false)
		}
		return
	}
	if m.GetType() == pb.MsgSnap {
		gs.snapshots.Offer(r.Group(), to.Server, to.ID)
	}
	if r.TrimProbe(m, p.Queued() > peers.WindowBytes) {
		p.DiscardRaft(r.Group()) // the appends that still wait follow a gap
	}
	if m.GetType() == pb.MsgReadIndexResp {
		// The follower cannot answer its read before it has learned of the commit.
		if d, ok := gs.commits.take(r, to); ok {
			gs.sendDelayed(d)
		}
	}
	// Every server answers from its own catalog, so a commit there is announced at once.
	if r.Group() == CatalogID || !gs.commits.hold(r, to, m) {
		gs.sendNow(r, to, m)
	}
}

// sendNow sends a Raft message to a member's server.
func (gs *Groups) sendNow(r *replica.Replica, to replica.Member, m *pb.Message) {
	frame := peerwire.Frame{Kind: peerwire.Raft, Group: r.Group()}
	if payload := raftwire.MessageParts(m); payload != nil {
		gs.peers.SendShared(to.Server, &frame, payload) // the data of an entry is never modified, and never reused
		return
	}
	gs.peers.SendWith(to.Server, &frame, func(dst []byte) []byte { return raftwire.AppendMessage(dst, m) })
}

// sendDelayed sends a delayed commit announcement, unless its leadership has ended meanwhile.
func (gs *Groups) sendDelayed(d delayedCommit) {
	if gs.ownerOf(d.replica) != nil && d.replica.IsLeader() && d.replica.Term() == d.m.GetTerm() {
		gs.sendNow(d.replica, d.to, d.m)
	}
}

// receiveMessage handles a Raft message from another server.
func (gs *Groups) receiveMessage(p *peers.Peer, f *peerwire.Frame) error {
	g := gs.withReplica(f.Group)
	if g == nil || gs.volumes.Ignores(g.onVolume(), p.ID) {
		return nil // a group that this server does not have, or not yet
	}
	if gs.snapshots.Holds(g.ID) {
		// The group goes on without the replica. The other servers must hear of that, and only ticks tell them.
		g.readiness.confirmed = false
		gs.ticker.wake(g, gs)
		return nil
	}
	m, err := gs.messageOf(f)
	if err != nil {
		return err
	}
	if m.GetTo() != g.Replica.ID() {
		return nil // addressed to a former replica
	}
	if m.GetType() == pb.MsgApp && len(m.Entries) > 0 && !gs.space.canFollow(g, m.Entries) {
		return nil // the disk is full; Raft resends
	}
	if gs.outrunsDisk(g, m) {
		g.readiness.confirmed = false // Raft cannot tell how much it has missed
		return nil
	}
	needsSnapshot := g.Replica.Receive(p.ID, m, gs)
	if needsSnapshot {
		if err := gs.volumes.CheckSnapshot(g.onVolume(), m.GetTerm()); err != nil {
			g.Replica.Fail(err)
			gs.fenceIfLogLost(g)
			return nil
		}
		g.readiness.confirmed = false
		gs.acceptSnapshot(g, p, m)
	}
	gs.proposer.markIfDirty(g)
	if !g.Replica.Quiesced() {
		gs.ticker.wake(g, gs)
	}
	return nil
}

// messageOf returns the message of the Raft frame that is being received.
func (gs *Groups) messageOf(f *peerwire.Frame) (*pb.Message, error) {
	if m := gs.peers.Parsed(); m != nil {
		return m, nil
	}
	return raftwire.ParseMessage(f.Payload)
}

// acceptSnapshot fetches the snapshot that a leader offers.
func (gs *Groups) acceptSnapshot(g *Group, from *peers.Peer, offer *pb.Message) {
	r := g.Replica
	if r.Applied().Index > 0 || gs.snapshots.Receiving(g.ID) {
		gs.snapshots.Offered(g.ID, from.ID, offer)
		return
	}

	// The log may not know a new replica yet, and a start would take the installed files for the remains of a lost one.
	gs.journal.Persist(r.CommitWrite(), func(event.Ticket) {
		stillOffered := gs.peers.Get(from.ID) == from && offer.GetTerm() >= r.Term()
		if stillOffered && r.NeedsSnapshot(offer.GetSnapshot().GetMetadata().GetIndex()) && !gs.volumes.Suspended(g.ID) {
			gs.snapshots.Offered(g.ID, from.ID, offer)
		}
	})
}

// receiveHeartbeats handles a frame of coalesced heartbeats.
func (gs *Groups) receiveHeartbeats(p *peers.Peer, payload []byte) error {
	payload = slices.Clone(payload) // Raft retains heartbeat contexts
	var b raftwire.Beat
	for len(payload) > 0 {
		var err error
		payload, err = raftwire.NextBeat(payload, &b)
		if err != nil {
			return err
		}
		g := gs.withReplica(b.Group)
		if g == nil || gs.volumes.Ignores(g.onVolume(), p.ID) || b.To != g.Replica.ID() {
			continue
		}
		if gs.snapshots.Holds(g.ID) {
			gs.withholdBeat(g, p.ID, &b)
			continue
		}
		g.Replica.ReceiveBeat(p.ID, &b, gs)
		gs.fenceIfLogLost(g)
		if !g.Replica.Quiesced() {
			gs.ticker.wake(g, gs)
		}
	}
	return nil
}

// withholdBeat handles a heartbeat for a replica that is held. The hold of a repair ends when the replica loses its leader, which it is
// kept from as long as the group can do without it.
func (gs *Groups) withholdBeat(g *Group, from ident.Server, b *raftwire.Beat) {
	switch {
	case gs.snapshots.Installing(g.ID):
	case gs.othersSuffice(g):
		g.Replica.KeepLeader(from, b, gs)
	case !b.Quiesce:
		gs.ticker.wake(g, gs) // a quiescent replica never times out
	}
}

// fenceIfLogLost fences a stream's replica whose log lacks entries that it acknowledged, or holds entries that a majority has lost.
func (gs *Groups) fenceIfLogLost(g *Group) {
	err := g.Replica.Broken()
	lost := errors.Is(err, replica.ErrForgotten) || errors.Is(err, replica.ErrLogDiverged)
	if lost && g.Entry != nil && !g.Health.Stopped() {
		gs.repairs.Fence(g.ID, err)
	}
}

// leasesAgreed reports whether all connected JetStream servers have leases enabled.
func (gs *Groups) leasesAgreed() bool {
	return !slices.ContainsFunc(gs.peers.All(), func(p *peers.Peer) bool { return p.Hello.JetStream && !p.Hello.ReadLease })
}

// Role implements replica.Sink.
func (gs *Groups) Role(r *replica.Replica) {
	g := gs.ownerOf(r)
	if g == nil {
		return
	}
	gs.volumes.RoleChanged(g.onVolume())
	if !r.IsLeader() && g.serving {
		// The appends of the past term would hold up this replica's votes and responses.
		for _, p := range gs.peers.All() {
			p.DiscardRaft(g.ID)
		}
	}
	if r.IsLeader() {
		gs.handovers.elected(g)
	} else {
		gs.resign(g)
	}
	if !r.IsLeader() && len(r.Members()) == 1 && gs.config.clustered() {
		gs.ticker.keepAwake(g) // a sole member is not ticked while it leads
	}
	if m, ok := r.Member(r.Leader()); ok && m.Server != gs.config.Server {
		gs.leaders.note(g.ID, m.Server, r.Term(), gs.step.Wall)
	}
	if gs.config.Roles != nil {
		gs.config.Roles(r)
	}
}

// Members implements replica.Sink.
func (gs *Groups) Members(r *replica.Replica) {
	if g := gs.ownerOf(r); g != nil {
		gs.ticker.wake(g, gs)
		if r.Dirty() {
			gs.proposer.markDirty(g)
		}
	}
}

// Woke implements replica.Sink.
func (gs *Groups) Woke(r *replica.Replica) {
	if g := gs.ownerOf(r); g != nil {
		gs.ticker.wake(g, gs)
	}
}
