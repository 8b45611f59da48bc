package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// An idle group is quiesced: its replicas do not tick and send no heartbeats. The leader announces this in its last heartbeat. From
// then on the owner must detect a failure of the leader's server and wake the group. Any work wakes it too. Sink.Woke asks the owner
// to resume ticks, because the messages that are sent on waking may be lost.

// wakeContext marks a heartbeat response that wakes the leader. For Raft it acknowledges no read.
var wakeContext = make([]byte, 8)

// Quiesced reports whether the replica is quiesced.
func (r *Replica) Quiesced() bool { return r.quiesced }

// canQuiesce reports whether the replica leads an idle group in which every member that is not absent has every entry.
func (r *Replica) canQuiesce(absent []ident.Server) bool {
	// Only ticks end a transfer that has failed, and it can outlast the one that Raft knows.
	transferring := r.Transferring() || r.node.transferring()
	if !r.Serving() || r.members.sole || r.quiesced || !r.Idle() || r.members.pending != 0 ||
		r.commit != r.last || r.applier.raftIndex != r.last || transferring {
		return false
	}
	if r.Reads.mayHavePromised() {
		return false // only ticks end that, and until then a request for a vote would not wake this leader
	}
	ready := true
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id != r.config.ID && (p.Match != r.last || p.State != tracker.StateReplicate || !p.RecentActive) {
			m, _ := r.Member(id)
			ready = ready && slices.Contains(absent, m.Server)
		}
	})
	return ready
}

// QuiesceWithout quiesces the group, if possible, by sending a last round of heartbeats. It does not wait for the members on absent
// servers. The others must be a majority, and the owner must wake the group when an absent server returns.
func (r *Replica) QuiesceWithout(absent []ident.Server, sink Sink) {
	if r.canQuiesce(absent) {
		r.quiesced = true
		r.tickRaft()
		r.Advance(sink)
	}
}

// Wake ends quiescence. A leader sends heartbeats at once; a follower asks its leader for one.
func (r *Replica) Wake(sink Sink) {
	if !r.quiesced {
		return
	}
	r.quiesced = false
	sink.Woke(r)
	if r.leader {
		r.tickRaft()
		r.Advance(sink)
		return
	}
	r.requestHeartbeat(r.leaderID, sink)
}

// requestHeartbeat wakes the presumed leader with the given id, unless that is 0.
func (r *Replica) requestHeartbeat(id uint64, sink Sink) {
	if id == 0 || r.broken != nil {
		return
	}
	term := max(r.term, 1) // a new replica has term 0, which Raft reserves for local messages
	r.send(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), To: new(id), From: new(r.config.ID), Term: new(term), Context: wakeContext}, sink)
}

// AskLeader requests a heartbeat from the member on the given server, if the replica knows no leader. A learner has no other way to
// find a quiesced leader, because it never campaigns.
func (r *Replica) AskLeader(server ident.Server, sink Sink) {
	if r.leaderID != 0 || r.broken != nil {
		return
	}
	for i := range r.members.list {
		if m := &r.members.list[i]; m.Server == server && m.ID != r.config.ID {
			r.requestHeartbeat(m.ID, sink)
			return
		}
	}
}

// endsQuiescence reports whether m wakes a quiesced replica. Messages that were in flight when the group quiesced do not.
func (r *Replica) endsQuiescence(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgHeartbeat:
		return m.GetTerm() > r.term || m.GetTerm() == r.term && (len(m.GetContext()) > 0 || m.GetCommit() > r.commit)
	case pb.MsgHeartbeatResp:
		return m.GetTerm() > r.term || len(m.GetContext()) > 0
	case pb.MsgAppResp:
		return m.GetTerm() > r.term || m.GetReject()
	default:
		return true
	}
}

// ReceiveBeat handles a heartbeat or a heartbeat response from the given server. If it announces quiescence, a follower that is up
// to date quiesces too, and any other follower wakes the leader.
func (r *Replica) ReceiveBeat(server ident.Server, b *raftwire.Beat, sink Sink) {
	m := b.Message()
	if r.broken != nil || m.GetTo() != r.config.ID || m.GetFrom() == r.config.ID || r.Rescue.drops(server, m) {
		return
	}
	if !b.Response && r.failIfTruncated(b.Term, max(b.Acked, b.Commit), b.AckedTerm, sink) {
		return
	}
	r.assumed = assumedBeats{}
	r.step(server, m, sink)
	if r.broken != nil {
		return
	}
	if b.Response || r.leader || r.leaderID != b.From || b.Term != r.term {
		return
	}
	r.followCompaction(b)
	if !b.Quiesce {
		return
	}

	// A replica that may have promised a lease ignores elections, and only ticks end that.
	current := b.Commit == r.last && r.applier.raftIndex == r.last
	if current && r.Idle() && !r.Reads.mayHavePromised() {
		r.quiesced = true
		return
	}
	r.requestHeartbeat(r.leaderID, sink)
}

// KeepLeader is ReceiveBeat for a follower that has to stand still. A heartbeat of its leader postpones an election, but commits nothing.
// It gets no response either, so the leader steps down unless it has a majority without this replica.
func (r *Replica) KeepLeader(server ident.Server, b *raftwire.Beat, sink Sink) {
	fromLeader := !b.Response && !r.leader && b.From == r.leaderID && b.Term == r.term
	if !fromLeader || r.broken != nil || r.quiesced {
		return
	}

	m := &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(b.From), To: new(r.config.ID), Term: new(r.term)}
	if !r.Rescue.drops(server, m) && r.node.Step(m) == nil {
		r.Advance(muted{sink})
	}
}

// muted is a Sink that loses all messages.
type muted struct{ Sink }

func (muted) Send(*Replica, Member, *pb.Message) {}

// BeatOf converts an outgoing message of r to a Beat. It returns false unless m is a heartbeat or a heartbeat response.
func BeatOf(r *Replica, m *pb.Message) (raftwire.Beat, bool) {
	response := m.GetType() == pb.MsgHeartbeatResp
	if !response && m.GetType() != pb.MsgHeartbeat {
		return raftwire.Beat{}, false
	}
	// An absent member may still hear this heartbeat. If it lags, it must not conclude that it has the whole log.
	quiesces := r.quiesced && r.leader && !response && m.GetCommit() == r.last
	b := raftwire.Beat{
		Group: r.config.Group, Response: response, Quiesce: quiesces,
		From: m.GetFrom(), To: m.GetTo(), Term: m.GetTerm(), Commit: m.GetCommit(), Context: m.GetContext(),
	}
	if !response && r.commit != r.last { // otherwise Commit already equals what the follower acknowledged
		if p, ok := r.Progress(b.To); ok && p.Match > b.Commit {
			b.Acked = p.Match
		}
	}
	if !response {
		b.AckedTerm, _ = r.log.Term(max(b.Acked, b.Commit)) // 0 if the entry is compacted
		b.Compacted = r.Compacted()
	}
	return b, true
}
