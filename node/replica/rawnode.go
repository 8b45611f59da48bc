package replica

import (
	"fmt"
	"reflect"
	"unsafe" //det:ok the election timeout is drawn inside of Raft; a simulation has to choose it

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/node/replica/internal/raftlog"
	"weir/spec/assert"
)

// Raft's flow control limits.
const (
	messageBytesMax     = 1 << 20  // entries of one message
	committedBytesMax   = 64 << 20 // entries applied at a time
	messagesInFlightMax = 256      // to one follower
	bytesInFlightMax    = 32 << 20 // to one follower
)

// startRaft creates the RawNode, in place of any earlier one.
func (r *Replica) startRaft(store *storage, applied uint64) error {
	node, err := raft.NewRawNode(&raft.Config{
		ID:                        r.config.ID,
		ElectionTick:              r.config.ElectionTicks,
		HeartbeatTick:             1,
		Storage:                   store,
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             messageBytesMax,
		MaxCommittedSizePerReady:  committedBytesMax,
		MaxInflightMsgs:           messagesInFlightMax,
		MaxInflightBytes:          bytesInFlightMax,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		Logger:                    quiet{},
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
	})
	if err != nil {
		return fmt.Errorf("start replica %d of group %d: %w", r.config.ID, r.config.Group, err)
	}
	r.node = node
	r.Rescue.node = node
	if r.config.Pin != nil {
		r.electionTimeout = hidden[int](node, "raft", "randomizedElectionTimeout")
	}
	return nil
}

// storage implements raft.Storage.
type storage struct {
	*raftlog.Log
	replica *Replica
	hard    wal.HardState // at the start of the RawNode
}

// InitialState returns the recovered state. Raft calls it once, at startup.
func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hard := s.hard
	return &pb.HardState{Term: new(hard.Term), Vote: new(hard.Vote), Commit: new(hard.Commit)}, confState(s.replica.Members()), nil
}

// Snapshot describes the newest durable checkpoint. The log must continue from it, and it must have the current membership, because
// a follower rejects a snapshot in which it is not a member.
func (s storage) Snapshot() (*pb.Snapshot, error) {
	r := s.replica
	saved := &r.Checkpoints.saved
	if saved.mark.Index == 0 || saved.mark.Index < max(s.First()-1, r.members.index) {
		if r.config.NeedCheckpoint != nil {
			r.config.NeedCheckpoint(r)
		}
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return saved.toRaft(), nil
}

// quiet is a raft.Logger that discards messages and turns Raft's own assertions into ours.
type quiet struct{}

func (quiet) Debug(...any)            {}
func (quiet) Debugf(string, ...any)   {}
func (quiet) Error(...any)            {}
func (quiet) Errorf(string, ...any)   {}
func (quiet) Info(...any)             {}
func (quiet) Infof(string, ...any)    {}
func (quiet) Warning(...any)          {}
func (quiet) Warningf(string, ...any) {}

func (quiet) Fatal(v ...any)                 { raftPanic(v...) }
func (quiet) Fatalf(format string, v ...any) { raftPanicf(format, v...) }
func (quiet) Panic(v ...any)                 { raftPanic(v...) }
func (quiet) Panicf(format string, v ...any) { raftPanicf(format, v...) }

func raftPanic(v ...any) {
	assert.Unreachable("raft: " + fmt.Sprint(v...))
}

func raftPanicf(format string, v ...any) {
	assert.Unreachable("raft: " + fmt.Sprintf(format, v...))
}

// hidden returns a pointer to an unexported field of Raft. It checks names and type, so an incompatible version fails at once.
func hidden[T any](node *raft.RawNode, path ...string) *T {
	v := reflect.ValueOf(node)
	for _, name := range path {
		v = reflect.Indirect(v)
		assert.True(v.Kind() == reflect.Struct, "Raft's fields are where they were")
		v = v.FieldByName(name)
		assert.True(v.IsValid(), "Raft has the field")
	}
	assert.True(v.Type() == reflect.TypeFor[T](), "Raft's field has its type")
	return (*T)(unsafe.Pointer(v.UnsafeAddr()))
}
