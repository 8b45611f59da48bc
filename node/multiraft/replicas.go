package multiraft

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/msgstore"
	"weir/node/internal/peers"
	"weir/node/multiraft/internal/journal"
	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/transport/peerwire"
)

// journaled adapts a Group to journal.Group.
type journaled struct {
	group    *Group
	accounts Accounts
}

// Index implements journal.Group.
func (j journaled) Index() *msgstore.Index { return j.group.Index }

// Account implements journal.Group.
func (j journaled) Account() (a *journal.SyncAccount, shared bool) {
	if j.group.Account != nil {
		a = &j.group.Account.syncs
	}
	return a, j.accounts.Shared()
}

// Dirty implements journal.Owner.
func (gs *Groups) Dirty(r *replica.Replica) {
	if g := gs.byID[r.Group()]; g != nil {
		gs.proposals.markDirty(g)
	}
}

// Send implements replica.Sink. The heartbeats of one step are coalesced per server.
func (gs *Groups) Send(r *replica.Replica, to replica.Member, m *pb.Message) {
	server := to.Server
	if b, ok := replica.BeatOf(r, m); ok {
		gs.ticker.addBeat(server, &b)
		return
	}
	if gs.peers.Get(server) == nil {
		r.Unreachable(to.ID)
		if m.GetType() == pb.MsgSnap {
			r.SnapshotDone(to.ID, false)
		}
		return
	}
	if m.GetType() == pb.MsgSnap {
		gs.transfers.Offer(r.Group(), server, to.ID)
	}
	if r.Group() == CatalogID || !gs.commits.Hold(r, to, m) {
		gs.sendMessage(r, to, m)
	}
}

// sendMessage sends a Raft message to a member's server.
func (gs *Groups) sendMessage(r *replica.Replica, to replica.Member, m *pb.Message) {
	frame := peerwire.Frame{Kind: peerwire.Raft, Group: r.Group()}
	gs.peers.SendWith(to.Server, &frame, func(dst []byte) []byte { return raftwire.AppendMessage(dst, m) })
}

// commitWorld adapts Groups to commits.commitEnv.
type commitWorld struct{ logWorld }

// Current implements commits.commitEnv.
func (w commitWorld) Current(r *replica.Replica) bool {
	g := w.gs.byID[r.Group()]
	return g != nil && g.Replica == r
}

// Send implements commits.commitEnv.
func (w commitWorld) Send(r *replica.Replica, to replica.Member, m *pb.Message) {
	w.gs.sendMessage(r, to, m)
}

// Role implements replica.Sink.
func (gs *Groups) Role(r *replica.Replica) {
	g := gs.byID[r.Group()]
	if g == nil || g.Replica != r {
		return
	}
	if !r.IsLeader() {
		gs.resign(g)
	}
	if m, ok := r.Member(r.Leader()); ok && m.Server != gs.config.Server {
		gs.leaders.Note(g.ID, m.Server, r.Term(), gs.wall)
	}
	if gs.config.Roles != nil {
		gs.config.Roles(r)
	}
}

// Members implements replica.Sink.
func (gs *Groups) Members(r *replica.Replica) {
	if g := gs.byID[r.Group()]; g != nil && g.Replica == r {
		gs.ticker.awaken(g)
		if r.Dirty() {
			gs.proposals.markDirty(g)
		}
	}
}

// Woke implements replica.Sink.
func (gs *Groups) Woke(r *replica.Replica) {
	if g := gs.byID[r.Group()]; g != nil && g.Replica == r {
		gs.ticker.awaken(g)
	}
}

// raftMessage handles a Raft message from another server.
func (gs *Groups) raftMessage(p *peers.Peer, f *peerwire.Frame) error {
	g := gs.byID[f.Group]
	if g == nil || g.Replica == nil || gs.transfers.Holds(g.ID) {
		return nil // a group that this server does not have, or not yet
	}
	m, err := raftwire.ParseMessage(f.Payload)
	if err != nil {
		return err
	}
	if m.GetTo() != g.Replica.ID() || m.GetType() == pb.MsgApp && len(m.Entries) > 0 && !gs.journal.HasRoom() {
		return nil // addressed to a former replica, or no room to append; Raft resends
	}
	if g.Replica.Receive(p.ID, m, gs) {
		gs.transfers.Offered(g.ID, p.ID, m)
	}
	if g.Replica.Dirty() {
		gs.proposals.markDirty(g)
	}
	if !g.Replica.Quiesced() {
		gs.ticker.awaken(g)
	}
	return nil
}
