package replica

import (
	"bytes"
	"encoding/binary"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/node/replica/internal/raftlog"
	"weir/spec/assert"
)

// In a group of one, an entry is committed as soon as it is durable. The Raft library takes seven messages to itself to find that out,
// which costs more than storing a small message. So the leader of such a group bypasses the library: it numbers and commits its entries
// itself, and writes and applies them as usual. The log gets the same bytes either way.
//
// The RawNode stands still meanwhile. Whatever passes it a message must call endBypass first.

// bypass is the state of a leader that appends without the RawNode.
type bypass struct {
	active    bool
	disabled  bool        // for the test that compares both ways
	unwritten []*pb.Entry // proposed, and not yet passed to the journal
	rounds    roundNumbers
}

// roundNumbers keeps the numbers of read rounds unique within a term. Heartbeats carry them, and each RawNode counts from one. So a late
// response to an earlier RawNode, from a member that has left and returned, would confirm reads that began after it was sent.
type roundNumbers struct {
	// sent is the highest number that has left, and offset its value when the last bypass began.
	sent, offset uint64
}

// outbound adds the offset to the number in a heartbeat.
func (n *roundNumbers) outbound(m *pb.Message) {
	if m.GetType() != pb.MsgHeartbeat || len(m.Context) != 8 {
		return
	}

	number := binary.LittleEndian.Uint64(m.Context) + n.offset
	n.sent = max(n.sent, number)
	if n.offset > 0 {
		m.Context = binary.LittleEndian.AppendUint64(nil, number) // the heartbeats of a round share their context
	}
}

// inbound undoes outbound in a response. A round of an earlier RawNode becomes zero, which confirms nothing.
func (n *roundNumbers) inbound(m *pb.Message) {
	if n.offset > 0 && m.GetType() == pb.MsgHeartbeatResp && len(m.Context) == 8 {
		m.Context = binary.LittleEndian.AppendUint64(nil, max(binary.LittleEndian.Uint64(m.Context), n.offset)-n.offset)
	}
}

// beginBypass starts to bypass the RawNode if this replica leads alone and owes it no response.
func (r *Replica) beginBypass() {
	if r.bypass.active || r.bypass.disabled || r.advancing {
		return
	}

	alone := r.serving && r.members.sole && r.members.settledBy <= r.last
	drained := r.applier.raftIndex == r.last && len(r.writer.pending) == r.writer.released.writes
	r.bypass.active = alone && drained && !r.node.HasReady()
	if r.bypass.active {
		r.bypass.rounds.offset = r.bypass.rounds.sent
	}
}

// propose appends a copy of the entry of a MsgProp to the leader's log.
func (r *Replica) propose(m *pb.Message) error {
	if !r.bypass.active {
		return r.node.Step(m)
	}

	e := &struct { // one allocation for the entry and the numbers that it points to
		pb.Entry
		term, index uint64
	}{term: r.term, index: r.last + uint64(len(r.bypass.unwritten)) + 1}
	e.Term, e.Index, e.Data = &e.term, &e.index, bytes.Clone(m.Entries[0].Data)
	r.bypass.unwritten = append(r.bypass.unwritten, &e.Entry)
	return nil
}

// hasReady reports whether Advance has work.
func (r *Replica) hasReady() bool {
	if r.bypass.active {
		return len(r.bypass.unwritten) > 0 || r.log.Last() > r.commit
	}
	return r.node.HasReady()
}

// advanceBypass takes the place of a Ready: it commits what is durable, writes what is new, and applies.
func (r *Replica) advanceBypass(sink Sink) {
	durable, err := r.log.Entries(r.commit+1, r.log.Last()+1, math.MaxUint64)
	assert.True(err == nil, "uncommitted entries are not compacted", r.commit)
	r.commit = r.log.Last()
	r.writer.hard.Commit = r.commit

	if entries := r.bypass.unwritten; len(entries) > 0 {
		r.bypass.unwritten = nil
		r.Proposals.restoreWithheld(entries)
		r.persist(&pb.Message{Entries: entries}, sink)
	}
	if len(durable) > 0 {
		r.applier.enqueue(committed{entries: durable})
		r.apply(sink)
	}
	r.Reads.answerReady()
}

// endBypass replaces the RawNode by one that is up to date, as if it had appended all entries itself. It may be called from the sink.
func (r *Replica) endBypass() {
	if !r.bypass.active {
		return
	}
	unwritten := r.bypass.unwritten
	r.bypass.active, r.bypass.unwritten = false, nil

	uncommitted, err := r.log.Entries(r.commit+1, r.log.Last()+1, math.MaxUint64)
	assert.True(err == nil, "uncommitted entries are not compacted", r.commit)
	for i := range r.writer.pending {
		if p := &r.writer.pending[i]; len(p.entries) > 0 {
			uncommitted = append(uncommitted, p.entries...)
			last := p.entries[len(p.entries)-1].GetIndex()
			p.responses = []*pb.Message{r.ownAck(last), r.storageAck(last)}
		}
	}

	store := r.reenactElection()
	r.proposeAgain(uncommitted)
	r.node.Ready() // asks for writes that the journal has already
	store.Log = r.log

	r.stepOwn(r.ownAck(r.log.Last()), r.storageAck(r.log.Last()))
	r.proposeAgain(unwritten)
}

// reenactElection starts a RawNode that leads the current term, and whose log ends with the commit index. It returns its scratch storage.
//
// The library cannot start as a leader. So it starts one term and one entry earlier and elects itself, and the empty entry that begins its
// term stands for the last committed one. Nothing of that is written, sent or applied. Postponed entries thus count as applied, and are not
// handed out again; none of them changes the membership.
func (r *Replica) reenactElection() *storage {
	before := checkpoint.Mark{Index: r.commit - 1, Term: r.term - 1}
	store := &storage{Log: raftlog.New(before, new(int)), replica: r, hard: wal.HardState{Term: before.Term, Commit: before.Index}}
	err := r.startRaft(store, before.Index)
	assert.True(err == nil, "Raft accepts the configuration that it has run with")
	err = r.node.Campaign()
	assert.True(err == nil, "a sole voter can campaign")

	for r.node.HasReady() {
		for _, m := range r.node.Ready().Messages {
			if m.GetTo() == raft.LocalAppendThread {
				store.Append(m.Entries)
			}
			r.stepOwn(m.Responses...)
		}
	}

	now := r.node.BasicStatus()
	assert.True(now.Lead == r.config.ID && now.GetTerm() == r.term && now.Applied == r.commit, "Raft resumes where the bypass ends", r.term, r.commit)
	return store
}

// proposeAgain gives the RawNode entries that the bypass has numbered, and that follow its log.
func (r *Replica) proposeAgain(entries []*pb.Entry) {
	if len(entries) > 0 {
		r.stepOwn(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.config.ID), Entries: entries})
	}
}

func (r *Replica) stepOwn(messages ...*pb.Message) {
	for _, m := range messages {
		err := r.node.Step(m)
		assert.True(err == nil, "a sole voter accepts its own messages", uint64(m.GetType()))
	}
}

// ownAck returns the message by which a leader counts its own log as durable up to index.
func (r *Replica) ownAck(index uint64) *pb.Message {
	return &pb.Message{Type: pb.MsgAppResp.Enum(), From: new(r.config.ID), To: new(r.config.ID), Term: new(r.term), Index: &index}
}

// storageAck returns the message which tells the RawNode that r.log has the entries up to index, which is of the current term.
func (r *Replica) storageAck(index uint64) *pb.Message {
	m := r.ownAck(index)
	m.Type, m.From, m.LogTerm = pb.MsgStorageAppendResp.Enum(), new(raft.LocalAppendThread), m.Term
	return m
}
