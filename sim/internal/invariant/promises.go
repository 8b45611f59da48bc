package invariant

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Sending checks outgoing frames: granted votes and acknowledged entries must be durable according to the ledger, and a snapshot must
// not be older than the member that it is offered to.
func (m *Monitor) Sending(frames []byte) {
	m.checkFramesVersion(frames)
	m.noteRoutedDeliveries(frames)
	m.messages(frames, func(group ident.Group, data []byte) {
		if m.checker.hidden(group) {
			m.recordHiddenAppend(group, data)
			return
		}
		m.promise(group, data)
	})
}

// messages calls each for every Raft message in frames, and checks forwarded proposals.
func (m *Monitor) messages(frames []byte, each func(group ident.Group, data []byte)) {
	var f peerwire.Frame
	for rest := frames; len(rest) > 0; {
		frame, after, err := peerwire.Split(rest)
		if err != nil {
			m.checker.Violate("malformed-frame", "node %d sends %d bytes that are no frame: %v", m.Index, len(rest), err)
			return
		}
		rest = after
		kind := peerwire.KindOf(frame)
		if kind != peerwire.Raft && kind != peerwire.Propose {
			continue
		}
		if err := peerwire.Parse(frame, &f); err != nil {
			m.checker.Violate("malformed-frame", "node %d sends a frame that cannot be read: %v", m.Index, err)
			return
		}
		if kind == peerwire.Propose {
			if c, err := command.Parse(f.Payload); err == nil {
				m.proposed(&c)
			}
			continue
		}
		if len(f.Payload) > 0 {
			each(f.Group, f.Payload)
		}
	}
}

// promise checks one message of Raft.
func (m *Monitor) promise(group ident.Group, data []byte) {
	kind := pb.MessageType(data[0])
	if kind != pb.MsgVoteResp && kind != pb.MsgAppResp && kind != pb.MsgSnap {
		return
	}
	msg, err := raftwire.ParseMessage(data)
	if err != nil {
		m.checker.Violate("malformed-frame", "node %d sends a message of group %d that cannot be read: %v", m.Index, group, err)
		return
	}
	if msg.GetReject() {
		return
	}
	// The step may have removed the sending replica.
	key := ledgerKey{m.Index, m.Wipes, group}
	class, text := promised(m.checker.ledgers.logs[key], msg)
	if class == "" {
		return
	}
	if gone := m.checker.ledgers.dropped[key]; gone != nil {
		if class, _ := promised(gone, msg); class == "" {
			return
		}
	}
	m.checker.Violate(class, "group %d on node %d: %s", group, m.Index, text)
}

// promised compares a Raft message with a ledger. It returns the violated invariant, or "" if there is none.
func promised(l *ledger, msg *pb.Message) (class, text string) {
	if l == nil {
		l = &ledger{}
	}
	if msg.GetType() == pb.MsgSnap {
		return offered(l, msg)
	}

	hard, index := l.hard, msg.GetIndex()
	if msg.GetType() == pb.MsgVoteResp {
		if hard.Term < msg.GetTerm() || hard.Term == msg.GetTerm() && hard.Vote != msg.GetTo() {
			return "vote-before-durable", fmt.Sprintf("it votes for %d in term %d, on its disk is term %d with a vote for %d",
				msg.GetTo(), msg.GetTerm(), hard.Term, hard.Vote)
		}
		return "", ""
	}
	if hard.Term < msg.GetTerm() {
		return "term-before-durable", fmt.Sprintf("it acknowledges in term %d, on its disk is term %d", msg.GetTerm(), hard.Term)
	}
	if n := len(l.entries); n > 0 && l.entries[n-1].term > msg.GetTerm() {
		return "", "" // a newer leader's entries are overwriting the acknowledged ones
	}
	if e := l.at(index); index > l.base && (e == nil || !e.synced) {
		return "acknowledged-before-durable", fmt.Sprintf("it acknowledges entry %d, its log has %d entries behind %d",
			index, len(l.entries), l.base)
	}
	return "", ""
}

// offered is promised for the offer of a snapshot. One that lacks its receiver without a later change of the members comes from a leader that
// has yet to apply the removal.
func offered(l *ledger, msg *pb.Message) (class, text string) {
	at, to := msg.GetSnapshot().GetMetadata(), msg.GetTo()
	if members := at.GetConfState(); slices.Contains(members.GetVoters(), to) || slices.Contains(members.GetLearners(), to) {
		return "", ""
	}

	for index := at.GetIndex() + 1; l.at(index) != nil; index++ {
		if l.at(index).kind != 0 {
			return "snapshot-lacks-member", fmt.Sprintf("it offers member %d the snapshot at %d, which lacks it; entry %d changes the members",
				to, at.GetIndex(), index)
		}
	}
	return "", ""
}
