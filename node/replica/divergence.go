package replica

import (
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Logs diverge if a majority of a group loses committed entries.
//
// With unsafe_ack_before_sync, a power loss on all servers can destroy the latest entries. A server that kept more then has committed
// entries that the new leader lacks. Raft assumes that this is impossible and would count that server's acknowledgements for different
// entries. These checks keep both sides from confusing the two.

// ErrLogDiverged says that a leader has replaced what a replica knows to be committed.
var ErrLogDiverged = errors.New("most of the replicas have forgotten entries that were committed")

// termLookup looks up the terms of log entries. It fails for indexes outside the log.
type termLookup interface {
	Term(index uint64) (uint64, error)
}

// divergenceLog is the log of a replica.
type divergenceLog struct {
	Terms termLookup
	// Applied and AppliedTerm are the index and the term of the newest applied entry, Last is the index of the newest one.
	Applied, AppliedTerm, Last uint64
}

// Check returns an error that wraps Err if a leader, or its snapshot, has another entry in the place of an applied one.
func (l *divergenceLog) Check(m *pb.Message) error {
	if m.GetType() == pb.MsgSnap {
		at := m.Snapshot.GetMetadata()
		return l.compare(at.GetIndex(), at.GetTerm())
	}
	if m.GetType() != pb.MsgApp {
		return nil
	}
	err := l.compare(m.GetIndex(), m.GetLogTerm())
	for _, e := range m.Entries {
		if err != nil || e.GetIndex() > l.Applied {
			break
		}
		err = l.compare(e.GetIndex(), e.GetTerm())
	}
	return err
}

// compare checks an entry against the applied log. Terms never decrease, so an entry with a term above the applied one either follows it or
// belongs to another log.
func (l *divergenceLog) compare(index, term uint64) error {
	if index > l.Applied || index == 0 {
		return nil
	}
	if own, err := l.Terms.Term(index); err == nil && own == term || err != nil && term <= l.AppliedTerm {
		return nil
	}
	return fmt.Errorf("%w: entry %d of term %d replaces a different entry", ErrLogDiverged, index, term)
}

// Foreign reports whether a follower acknowledges an entry that the leader does not have, which must not count as a copy. answer, if not
// nil, tells the follower the leader's entry at that index.
func (l *divergenceLog) Foreign(m *pb.Message) (answer *pb.Message, foreign bool) {
	if m.GetType() != pb.MsgAppResp || m.GetReject() {
		return nil, false
	}
	at := min(m.GetIndex(), l.Last)
	own, err := l.Terms.Term(at)
	if at == m.GetIndex() && (err != nil || m.GetLogTerm() == 0 || m.GetLogTerm() == own) {
		return nil, false
	}
	if err != nil || m.GetLogTerm() == 0 {
		return nil, true
	}
	return &pb.Message{Type: pb.MsgApp.Enum(), To: m.From, From: m.To, Term: m.Term, Index: new(at), LogTerm: new(own), Commit: new(uint64(0))}, true
}

// addAckedTerm adds the entry's term to an acknowledgement, so that the leader can check that it is the same entry.
func addAckedTerm(m *pb.Message, terms termLookup) {
	if m.GetType() != pb.MsgAppResp || m.GetReject() {
		return
	}
	if term, err := terms.Term(m.GetIndex()); err == nil {
		m.LogTerm = &term
	}
}
