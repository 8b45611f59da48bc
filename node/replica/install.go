package replica

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/node/replica/raftwire"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A follower that needs entries which the leader has compacted gets a snapshot. Raft's MsgSnap only names the leader's newest
// durable checkpoint and its membership. The follower's owner fetches the content, makes it durable, and calls Install.

// snapshot describes a checkpoint to other replicas.
type snapshot struct {
	mark    checkpoint.Mark
	members []Member
}

func (s *snapshot) toRaft() *pb.Snapshot {
	return &pb.Snapshot{
		Data:     raftwire.AppendMembers(nil, s.members),
		Metadata: &pb.SnapshotMetadata{Index: new(s.mark.Index), Term: new(s.mark.Term), ConfState: confState(s.members)},
	}
}

// snapshotOf decodes the snapshot of a message.
func snapshotOf(m *pb.Message) (checkpoint.Mark, []Member, error) {
	members, err := raftwire.ParseMembers(m.GetSnapshot().GetData())
	return markOf(m.GetSnapshot()), members, err
}

func markOf(s *pb.Snapshot) checkpoint.Mark {
	return checkpoint.Mark{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
}

// Installation is a fetched snapshot that is durable on this server.
type Installation struct {
	// Machine is restored from the snapshot.
	Machine Machine
	// Mark and Members are the position and the membership of the snapshot.
	Mark    checkpoint.Mark
	Members []Member
	// Server sent Message, the MsgSnap that announced this snapshot or an older one.
	Server  ident.Server
	Message *pb.Message
}

// NeedsSnapshot reports whether the replica needs a snapshot at index. The owner checks this before it replaces the stored state of the
// group, and then withholds all messages from the replica until Install.
func (r *Replica) NeedsSnapshot(index uint64) bool {
	return r.broken == nil && !r.leader && index > r.commit && index > r.applier.index()
}

// Install replaces the state machine, and the log up to the snapshot's index. Callbacks already see the new machine. If the current
// machine is at least as new, Install keeps it and returns false.
func (r *Replica) Install(s *Installation, sink Sink) bool {
	if r.broken != nil {
		return false
	}
	installed := snapshot{mark: s.Mark, members: s.Members}
	newer := s.Mark.Index > r.applier.index()
	if newer {
		assert.True(s.Machine.Applied() == s.Mark.Index, "the machine is that of the snapshot", s.Machine.Applied(), s.Mark.Index)
		r.applier.machine, r.applier.term = s.Machine, s.Mark.Term
		r.Proposals.abandonLate() // the snapshot may or may not contain them
		r.Checkpoints.clearUnsaved()
		r.Checkpoints.setSaved(installed)
	}
	m := &pb.Message{Type: pb.MsgSnap.Enum(), To: new(r.config.ID), From: s.Message.From, Term: s.Message.Term, Snapshot: installed.toRaft()}
	r.step(s.Server, m, sink)
	return newer
}

// Swap replaces a damaged or diverged state machine with a snapshot of the same applied index.
func (r *Replica) Swap(s *Installation) {
	assert.True(s.Mark.Index == r.applier.index(), "a replacement has the same applied index", s.Mark.Index, r.applier.index())
	r.applier.machine = s.Machine
	r.Checkpoints.clearUnsaved()
}

// SwapStored is Swap for a snapshot that has also replaced the stored checkpoint, and can therefore be offered to followers.
func (r *Replica) SwapStored(s *Installation) {
	r.Swap(s)
	// Nothing is unsaved now, so no further checkpoint is taken until an entry is applied. That may need the very follower that waits.
	r.Checkpoints.setSaved(snapshot{mark: s.Mark, members: s.Members})
}

// restartLog adopts the snapshot of a MsgStorageAppend, and returns the write that restarts the log after it.
func (r *Replica) restartLog(m *pb.Message, sink Sink) wal.Write {
	mark, members, err := snapshotOf(m)
	assert.True(err == nil, "a snapshot that Raft accepted has members", mark.Index)
	// The machine is ahead if Raft ignored the snapshot that it came from, because a former leader sent it.
	assert.True(r.applier.index() >= mark.Index, "the machine covers the snapshot", r.applier.index(), mark.Index)
	w := r.writer.reset(mark.Index)
	if len(m.Entries) == 0 {
		r.last = mark.Index
	}
	r.applier.raftIndex = mark.Index
	r.members.set(members, mark.Index)
	r.Reads.membersChanged()
	r.Checkpoints.membersDirty = false
	sink.Members(r)
	return w
}

// SnapshotDone tells a leader whether a member has installed the snapshot that it was offered.
func (r *Replica) SnapshotDone(id uint64, ok bool) {
	if !r.IsLeader() {
		return
	}
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
		r.forgetReturning(id) // its next attempt begins at a new checkpoint
	}
	r.node.ReportSnapshot(id, status)
}

// snapshotElections is the interval of retrySnapshots, in election timeouts.
const snapshotElections = 2

// retrySnapshots periodically reports outstanding snapshots as failed. The offer or its outcome may have been lost, and Raft sends
// the member nothing until it learns the outcome. A transfer that is still running is not affected.
func (r *Replica) retrySnapshots() {
	if r.snapshotTicks++; r.snapshotTicks < snapshotElections*r.config.ElectionTicks {
		return
	}
	r.snapshotTicks = 0
	var outstanding []uint64
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if p.State == tracker.StateSnapshot {
			outstanding = append(outstanding, id)
		}
	})
	for _, id := range outstanding {
		r.node.ReportSnapshot(id, raft.SnapshotFailure)
	}
}
