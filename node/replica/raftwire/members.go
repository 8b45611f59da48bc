package raftwire

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"

	"weir/model/fields"
	"weir/spec/assert"
	"weir/spec/ident"
)

// idMax is the first of the ids that Raft reserves for itself.
const idMax = min(raft.LocalAppendThread, raft.LocalApplyThread)

// ValidID reports whether id can be the Raft id of a replica.
func ValidID(id uint64) bool { return id != 0 && id < idMax }

// Member is a replica of a group.
type Member struct {
	// ID is the Raft id in the group; never 0, never used twice in the group.
	ID uint64
	// Server is the id of the server that it is on.
	Server ident.Server
	// Learner is set if the member receives the log but does not vote.
	Learner bool
	// Standing refines Learner.
	Standing Standing
}

//go:generate go tool stringer -type=Standing -output=enum_string.go

// Standing is a special state of a voter or a learner. The values are stored, and all but Regular need rules.VotesFollowZones.
type Standing uint8

// The standings.
const (
	// Regular is a voter, or a learner that has yet to catch up.
	Regular Standing = 0
	// Incoming and Outgoing are the voters of a joint configuration that belong only to its new set, and only to its old one.
	Incoming Standing = 2
	Outgoing Standing = 3
	// Standby is a learner that has caught up, and is not waiting for a vote.
	Standby Standing = 4
)

// Joining reports whether the member is a learner that is expected to become a voter.
func (m *Member) Joining() bool { return m.Learner && m.Standing != Standby }

// MembersMax bounds the members of a group, including those that are about to leave.
const MembersMax = 64

// ErrMembers reports a malformed encoding of members.
var ErrMembers = errors.New("malformed members of a group")

// AppendMembers encodes members, which are in ascending order of id, for a checkpoint or a snapshot.
func AppendMembers(dst []byte, members []Member) []byte {
	assert.True(len(members) <= MembersMax, "a group has a bounded number of members", uint64(len(members)))
	dst = binary.AppendUvarint(dst, uint64(len(members)))
	for i := range members {
		assert.True(i == 0 || members[i-1].ID < members[i].ID, "members are ordered by id", members[i].ID)
		dst = AppendMember(dst, &members[i])
	}
	return dst
}

// regularLearner is stored in place of the Standing of a Regular learner.
const regularLearner = 1

// AppendMember appends the encoding of one member.
func AppendMember(dst []byte, m *Member) []byte {
	dst = binary.AppendUvarint(dst, m.ID)
	dst = binary.AppendUvarint(dst, uint64(m.Server))
	if m.Learner && m.Standing == Regular {
		return append(dst, regularLearner)
	}
	return append(dst, byte(m.Standing))
}

// ParseMembers decodes the output of AppendMembers. The error wraps ErrMembers.
func ParseMembers(data []byte) ([]Member, error) {
	r := fields.NewReader(data)
	n := r.Uvarint()
	if n > MembersMax {
		return nil, fmt.Errorf("%w: %d members", ErrMembers, n)
	}
	members := make([]Member, 0, n)
	for range n {
		m := ReadMember(&r)
		if k := len(members); k > 0 && members[k-1].ID >= m.ID {
			r.Fail()
		}
		members = append(members, m)
	}
	if !r.Done() {
		return nil, fmt.Errorf("%w: %d bytes", ErrMembers, len(data))
	}
	return members, nil
}

// ReadMember decodes one member. It marks r as failed if the member is invalid.
func ReadMember(r *fields.Reader) Member {
	m := Member{ID: r.Uvarint(), Server: ident.Server(r.Uvarint())}
	flag := r.Byte()
	if !ValidID(m.ID) || Standing(flag) > Standby {
		r.Fail()
	}
	if flag != regularLearner {
		m.Standing = Standing(flag)
	}
	m.Learner = flag == regularLearner || m.Standing == Standby
	return m
}
