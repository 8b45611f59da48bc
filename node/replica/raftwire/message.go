// Package raftwire encodes Raft messages, heartbeats and lists of members. The decoders validate their input, which comes from the
// network or the disk.
package raftwire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/fields"
	"weir/spec/assert"
)

// ErrMessage reports a malformed Raft message.
var ErrMessage = errors.New("malformed message of Raft")

// Flags of an encoded message.
const (
	flagReject   = 1
	flagSnapshot = 2
)

// entryBytesMin is the minimum size of an encoded entry: type, term, index and length.
const entryBytesMin = 4

// entryHeadBytesMax is the maximum size of these fields.
const entryHeadBytesMax = 1 + 3*binary.MaxVarintLen64

// isRemote reports whether messages of the type go from server to server.
func isRemote(t pb.MessageType) bool {
	switch t {
	case pb.MsgApp, pb.MsgAppResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgSnap, pb.MsgHeartbeat, pb.MsgHeartbeatResp,
		pb.MsgTimeoutNow, pb.MsgReadIndex, pb.MsgReadIndexResp, pb.MsgPreVote, pb.MsgPreVoteResp:
		return true
	}
	return false
}

// AppendMessage encodes a message for another replica:
//
//	type, flags (a byte each); to, from, term, log term, index, commit, reject hint; context; entries; with
//	flagSnapshot the index and term of the snapshot, its voters, its learners and its data
//
// Numbers are uvarints; bytes and lists are prefixed with their length. An entry is type (a byte), term, index and data.
func AppendMessage(dst []byte, m *pb.Message) []byte {
	dst = appendHead(dst, m)
	if len(m.Entries) > 1 { // grow once; for a single entry, append does that without zeroing the memory first
		size := 0
		for _, e := range m.Entries {
			size += entryHeadBytesMax + len(e.GetData())
		}
		dst = slices.Grow(dst, size)
	}
	for _, e := range m.Entries {
		dst = append(appendEntryHead(dst, e), e.GetData()...)
	}
	if s := m.Snapshot; s != nil {
		dst = binary.AppendUvarint(dst, s.GetMetadata().GetIndex())
		dst = binary.AppendUvarint(dst, s.GetMetadata().GetTerm())
		// The receiver takes the old set of a joint configuration from the members in the data.
		members := s.GetMetadata().GetConfState()
		dst = appendIDs(dst, members.GetVoters())
		dst = appendIDs(dst, slices.Concat(members.GetLearners(), members.GetLearnersNext()))
		dst = appendBytes(dst, s.GetData())
	}
	return dst
}

// appendHead encodes all that precedes the first entry.
func appendHead(dst []byte, m *pb.Message) []byte {
	assert.True(isRemote(m.GetType()), "the message is for another server", uint64(m.GetType()))
	flags := byte(0)
	if m.GetReject() {
		flags |= flagReject
	}
	if m.Snapshot != nil {
		flags |= flagSnapshot
	}
	dst = append(dst, byte(m.GetType()), flags)
	for _, n := range [...]uint64{m.GetTo(), m.GetFrom(), m.GetTerm(), m.GetLogTerm(), m.GetIndex(), m.GetCommit(), m.GetRejectHint()} {
		dst = binary.AppendUvarint(dst, n)
	}
	dst = appendBytes(dst, m.GetContext())
	return binary.AppendUvarint(dst, uint64(len(m.Entries)))
}

// appendEntryHead encodes all of an entry that precedes its data.
func appendEntryHead(dst []byte, e *pb.Entry) []byte {
	dst = append(dst, byte(e.GetType()))
	dst = binary.AppendUvarint(dst, e.GetTerm())
	dst = binary.AppendUvarint(dst, e.GetIndex())
	return binary.AppendUvarint(dst, uint64(len(e.GetData())))
}

func appendBytes(dst, data []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(data))), data...)
}

func appendIDs(dst []byte, ids []uint64) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ids)))
	for _, id := range ids {
		dst = binary.AppendUvarint(dst, id)
	}
	return dst
}

// ParseMessage decodes the output of AppendMessage. The result does not alias data. The error wraps ErrMessage.
func ParseMessage(data []byte) (*pb.Message, error) {
	r := reader{fields.NewReader(data)}
	kind, flags := pb.MessageType(r.Byte()), r.Byte()
	if !isRemote(kind) || flags&^(flagReject|flagSnapshot) != 0 || (flags&flagSnapshot != 0) != (kind == pb.MsgSnap) {
		return nil, fmt.Errorf("%w: type %d, flags %d", ErrMessage, kind, flags)
	}
	box := &struct {
		message pb.Message
		kind    pb.MessageType
		reject  bool
		numbers [7]uint64
	}{kind: kind, reject: flags&flagReject != 0} // one allocation for the message and its fields
	m := &box.message
	m.Type, m.Reject = &box.kind, &box.reject
	for i, field := range [...]**uint64{&m.To, &m.From, &m.Term, &m.LogTerm, &m.Index, &m.Commit, &m.RejectHint} {
		box.numbers[i] = r.Uvarint()
		*field = &box.numbers[i]
	}
	m.Context = r.copied()
	n := r.Uvarint()
	if n > uint64(r.Len()/entryBytesMin) {
		r.Fail()
		n = 0
	}
	if n > 0 {
		m.Entries = make([]*pb.Entry, n)
	}
	for i := range m.Entries {
		m.Entries[i] = r.entry()
	}
	if kind == pb.MsgSnap {
		m.Snapshot = r.snapshot()
	}
	if id := m.GetFrom(); !r.Done() || !ValidID(id) || !ValidID(m.GetTo()) {
		return nil, fmt.Errorf("%w: type %d of %d bytes from %d", ErrMessage, kind, len(data), id)
	}
	return m, validate(m)
}

// validate rejects messages that violate Raft's assumptions.
func validate(m *pb.Message) error {
	entries := m.Entries
	switch m.GetType() {
	case pb.MsgApp:
		for i, e := range entries {
			if e.GetIndex() != m.GetIndex()+1+uint64(i) || e.GetTerm() > m.GetTerm() {
				return fmt.Errorf("%w: entry %d of term %d follows %d", ErrMessage, e.GetIndex(), e.GetTerm(), m.GetIndex()+uint64(i))
			}
		}
	case pb.MsgReadIndex, pb.MsgReadIndexResp:
		if len(entries) != 1 {
			return fmt.Errorf("%w: a read of %d entries", ErrMessage, len(entries))
		}
	case pb.MsgHeartbeat, pb.MsgHeartbeatResp:
		if n := len(m.GetContext()); n != 0 && n != 8 {
			return fmt.Errorf("%w: a heartbeat with a context of %d bytes", ErrMessage, n)
		}
	}
	return nil
}

// boxed holds an entry and the fields that it points to in one allocation.
type boxed struct {
	entry       pb.Entry
	term, index uint64
	kind        pb.EntryType
}

func (r *reader) entry() *pb.Entry {
	b := &boxed{kind: pb.EntryType(r.Byte()), term: r.Uvarint(), index: r.Uvarint()}
	if b.kind != pb.EntryNormal && b.kind != pb.EntryConfChangeV2 {
		r.Fail()
	}
	b.entry.Type, b.entry.Term, b.entry.Index, b.entry.Data = &b.kind, &b.term, &b.index, r.copied()
	return &b.entry
}

func (r *reader) snapshot() *pb.Snapshot {
	meta := &pb.SnapshotMetadata{Index: new(r.Uvarint()), Term: new(r.Uvarint())}
	meta.ConfState = &pb.ConfState{Voters: r.ids(), Learners: r.ids()}
	return &pb.Snapshot{Metadata: meta, Data: r.copied()}
}

// reader decodes the parts of a message. After a failure it returns zero values.
type reader struct{ fields.Reader }

// copied returns a copy of a length-prefixed field, or nil if it is empty.
func (r *reader) copied() []byte { return append([]byte(nil), r.Bytes()...) }

func (r *reader) ids() []uint64 {
	n := r.Uvarint()
	if n > MembersMax {
		r.Fail()
		return nil
	}
	var ids []uint64
	for range n {
		ids = append(ids, r.Uvarint())
	}
	return ids
}
