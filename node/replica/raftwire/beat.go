package raftwire

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/fields"
	"weir/spec/ident"
)

// Beat is a heartbeat or a heartbeat response. The beats of many groups are concatenated in one frame.
type Beat struct {
	// Group is the group.
	Group ident.Group
	// Response is set for a response. Quiesce is set if the group quiesces with this heartbeat.
	Response, Quiesce bool
	// From and To are Raft ids, Term is the sender's, Commit what the receiver may commit.
	From, To, Term, Commit uint64
	// Acked is the index that the receiver has acknowledged if that is above Commit, and otherwise 0.
	Acked uint64
	// AckedTerm is the term of the sender's entry at the greater of Acked and Commit, or 0 if that is unknown.
	AckedTerm uint64
	// Compacted is the last entry that the leader has dropped from memory, or 0.
	Compacted uint64
	// Context is Raft's: eight bytes, or none.
	Context []byte
}

// Flags of an encoded beat.
const (
	beatQuiesces  = 1
	beatResponds  = 2
	beatContext   = 4
	beatAcked     = 8
	beatAckedTerm = 16
	beatCompacted = 32
)

// Message converts b to a Raft message.
func (b *Beat) Message() *pb.Message {
	kind := pb.MsgHeartbeat
	if b.Response {
		kind = pb.MsgHeartbeatResp
	}
	box := &struct {
		message                pb.Message
		kind                   pb.MessageType
		from, to, term, commit uint64
	}{kind: kind, from: b.From, to: b.To, term: b.Term, commit: b.Commit} // one allocation for the message and its fields
	m := &box.message
	m.Type, m.From, m.To, m.Term, m.Commit = &box.kind, &box.from, &box.to, &box.term, &box.commit
	if len(b.Context) > 0 {
		m.Context = append([]byte(nil), b.Context...)
	}
	return m
}

// AppendBeat encodes b: a byte of flags; Group, From, To, Term and Commit as uvarints; then Acked, AckedTerm, Compacted and Context, if set.
func AppendBeat(dst []byte, b *Beat) []byte {
	flags := byte(0)
	if b.Quiesce {
		flags |= beatQuiesces
	}
	if b.Response {
		flags |= beatResponds
	}
	if len(b.Context) == 8 {
		flags |= beatContext
	}
	if b.Acked != 0 {
		flags |= beatAcked
	}
	if b.AckedTerm != 0 {
		flags |= beatAckedTerm
	}
	if b.Compacted != 0 {
		flags |= beatCompacted
	}
	dst = append(dst, flags)
	for _, n := range [...]uint64{uint64(b.Group), b.From, b.To, b.Term, b.Commit} {
		dst = binary.AppendUvarint(dst, n)
	}
	if b.Acked != 0 {
		dst = binary.AppendUvarint(dst, b.Acked)
	}
	if b.AckedTerm != 0 {
		dst = binary.AppendUvarint(dst, b.AckedTerm)
	}
	if b.Compacted != 0 {
		dst = binary.AppendUvarint(dst, b.Compacted)
	}
	if flags&beatContext != 0 {
		dst = append(dst, b.Context...)
	}
	return dst
}

// NextBeat decodes the first beat of data into b and returns the rest. b.Context aliases data. The error wraps ErrMessage.
func NextBeat(data []byte, b *Beat) ([]byte, error) {
	r := reader{fields.NewReader(data)}
	flags := r.Byte()
	*b = Beat{Quiesce: flags&beatQuiesces != 0, Response: flags&beatResponds != 0}
	b.Group = ident.Group(r.Uvarint())
	for _, n := range [...]*uint64{&b.From, &b.To, &b.Term, &b.Commit} {
		*n = r.Uvarint()
	}
	if flags&beatAcked != 0 {
		b.Acked = r.Uvarint()
	}
	if flags&beatAckedTerm != 0 {
		b.AckedTerm = r.Uvarint()
	}
	if flags&beatCompacted != 0 {
		b.Compacted = r.Uvarint()
	}
	if flags&beatContext != 0 {
		b.Context = r.Take(8)
	}
	bad := flags >= 2*beatCompacted || !ValidID(b.From) || !ValidID(b.To) || b.Term == 0
	if r.Failed() || bad {
		return nil, fmt.Errorf("%w: a heartbeat in %d bytes", ErrMessage, len(data))
	}
	return r.Rest(), nil
}
