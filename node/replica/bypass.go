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
// The RawNode stands still meanwhile. raftNode ends the bypass before the RawNode gets any input, and the next Flush may begin it again.

// bypass is the state of a leader that appends without the RawNode. Only the methods in this file change it.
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
func (n *raftNode) outbound(m *pb.Message) {
	if m.GetType() != pb.MsgHeartbeat || len(m.Context) != 8 {
		return
	}

	rounds := &n.bypass.rounds
	number := binary.LittleEndian.Uint64(m.Context) + rounds.offset
	rounds.sent = max(rounds.sent, number)
	if rounds.offset > 0 {
		m.Context = binary.LittleEndian.AppendUint64(nil, number) // the heartbeats of a round share their context
	}
}

// inbound undoes outbound in a response. A round of an earlier RawNode becomes zero, which confirms nothing.
func (n *raftNode) inbound(m *pb.Message) {
	rounds := &n.bypass.rounds
	if rounds.offset > 0 && m.GetType() == pb.MsgHeartbeatResp && len(m.Context) == 8 {
		m.Context = binary.LittleEndian.AppendUint64(nil, max(binary.LittleEndian.Uint64(m.Context), rounds.offset)-rounds.offset)
	}
}

// bypassed reports whether entries bypass the RawNode now.
func (n *raftNode) bypassed() bool { return n.bypass.active }

// beginBypass starts to bypass the RawNode, unless that has work left. Replica.mayBypass must be true.
func (n *raftNode) beginBypass() {
	if n.bypass.active || n.bypass.disabled || n.raw.HasReady() {
		return
	}
	n.bypass.active = true
	n.bypass.rounds.offset = n.bypass.rounds.sent
}

// proposeBatch appends a copy of the entry of a MsgProp to the leader's log. Unlike Step, it does not end the bypass.
func (n *raftNode) proposeBatch(m *pb.Message) error {
	if !n.bypass.active {
		return n.raw.Step(m)
	}

	e := &struct { // one allocation for the entry and the numbers that it points to
		pb.Entry
		term, index uint64
	}{term: n.status.term, index: n.status.last + uint64(len(n.bypass.unwritten)) + 1}
	e.Term, e.Index, e.Data = &e.term, &e.index, bytes.Clone(m.Entries[0].Data)
	n.bypass.unwritten = append(n.bypass.unwritten, &e.Entry)
	return nil
}

// takeBypassed takes the place of Ready. It returns the durable entries that have yet to be committed, and hands over those to be written.
func (n *raftNode) takeBypassed() (durable, unwritten []*pb.Entry) {
	durable, err := n.store.Entries(n.status.commit+1, n.store.Last()+1, math.MaxUint64)
	assert.True(err == nil, "uncommitted entries are not compacted", n.status.commit)
	unwritten, n.bypass.unwritten = n.bypass.unwritten, nil
	return durable, unwritten
}

// endBypass replaces the RawNode by one that is up to date, as if it had appended all entries itself. It may be called from the sink.
func (n *raftNode) endBypass() {
	if !n.bypass.active {
		return
	}
	uncommitted, unwritten := n.takeBypassed()
	n.bypass.active = false

	for i := range n.writer.pending {
		if p := &n.writer.pending[i]; len(p.entries) > 0 {
			uncommitted = append(uncommitted, p.entries...)
			last := p.entries[len(p.entries)-1].GetIndex()
			p.responses = []*pb.Message{n.ownAck(last), n.storageAck(last)}
		}
	}

	store := n.reenactElection()
	n.proposeAgain(uncommitted)
	n.raw.Ready() // asks for writes that the journal has already
	store.Log = n.store.Log

	n.stepOwn(n.ownAck(n.store.Last()), n.storageAck(n.store.Last()))
	n.proposeAgain(unwritten)
}

// reenactElection starts a RawNode that leads the current term, and whose log ends with the commit index. It returns its scratch storage.
//
// The library cannot start as a leader. So it starts one term and one entry earlier and elects itself, and the empty entry that begins its
// term stands for the last committed one. Nothing of that is written, sent or applied. Postponed entries thus count as applied, and are not
// handed out again; none of them changes the membership.
func (n *raftNode) reenactElection() *storage {
	before := checkpoint.Mark{Index: n.status.commit - 1, Term: n.status.term - 1}
	store := &storage{Log: raftlog.New(before, new(int)), replica: n.store.replica, hard: wal.HardState{Term: before.Term, Commit: before.Index}}
	err := n.start(store, before.Index)
	assert.True(err == nil, "Raft accepts the configuration that it has run with")
	err = n.raw.Campaign()
	assert.True(err == nil, "a sole voter can campaign")

	for n.raw.HasReady() {
		for _, m := range n.raw.Ready().Messages {
			if m.GetTo() == raft.LocalAppendThread {
				store.Append(m.Entries)
			}
			n.stepOwn(m.Responses...)
		}
	}

	now := n.raw.BasicStatus()
	assert.True(now.Lead == n.config.ID, "Raft resumes as the leader", now.Lead, n.config.ID)
	assert.True(now.GetTerm() == n.status.term, "Raft resumes in the term of the bypass", now.GetTerm(), n.status.term)
	assert.True(now.Applied == n.status.commit, "Raft resumes where the bypass ends", now.Applied, n.status.commit)
	return store
}

// proposeAgain gives the RawNode entries that the bypass has numbered, and that follow its log.
func (n *raftNode) proposeAgain(entries []*pb.Entry) {
	if len(entries) > 0 {
		n.stepOwn(&pb.Message{Type: pb.MsgProp.Enum(), From: new(n.config.ID), Entries: entries})
	}
}

func (n *raftNode) stepOwn(messages ...*pb.Message) {
	for _, m := range messages {
		err := n.raw.Step(m)
		assert.True(err == nil, "a sole voter accepts its own messages", uint64(m.GetType()))
	}
}

// ownAck returns the message by which a leader counts its own log as durable up to index.
func (n *raftNode) ownAck(index uint64) *pb.Message {
	return &pb.Message{Type: pb.MsgAppResp.Enum(), From: new(n.config.ID), To: new(n.config.ID), Term: new(n.status.term), Index: &index}
}

// storageAck returns the message which tells the RawNode that the log has the entries up to index, which is of the current term.
func (n *raftNode) storageAck(index uint64) *pb.Message {
	m := n.ownAck(index)
	m.Type, m.From, m.LogTerm = pb.MsgStorageAppendResp.Enum(), new(raft.LocalAppendThread), m.Term
	return m
}
