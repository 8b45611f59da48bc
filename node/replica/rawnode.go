package replica

import (
	"fmt"
	"reflect"
	"unsafe" //det:ok the election timeout is drawn inside of Raft; a simulation has to choose it

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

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

// raftNode owns the library's RawNode. It is in one of two modes:
//
//	               beginBypass
//	through Raft ---------------> bypassed: a group of one commits by itself, and the RawNode falls behind (bypass.go)
//	             <---------------
//	            input for the RawNode
//
// The methods with capital names are those of the RawNode. Callers need not know the mode, except that Advance collects its work with Ready
// in the first mode and with takeBypassed in the second.
type raftNode struct {
	config *Config
	status *status
	writer *logWriter
	store  *storage // the durable log

	raw             *raft.RawNode
	electionTimeout *int // inside raw; nil without Config.Pin
	bypass          bypass
	silentTicks     int // since the last message of a leader
}

// start creates the RawNode, in place of any earlier one.
func (n *raftNode) start(store *storage, applied uint64) error {
	node, err := raft.NewRawNode(&raft.Config{
		ID:                        n.config.ID,
		ElectionTick:              n.config.ElectionTicks,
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
		return fmt.Errorf("start replica %d of group %d: %w", n.config.ID, n.config.Group, err)
	}
	n.raw = node
	if n.config.Pin != nil {
		n.electionTimeout = hidden[int](node, "raft", "randomizedElectionTimeout")
	}
	return nil
}

// current returns a RawNode that is up to date, and so can take input.
func (n *raftNode) current() *raft.RawNode {
	n.endBypass()
	return n.raw
}

// Step passes a message to the library.
func (n *raftNode) Step(m *pb.Message) error {
	if kind := m.GetType(); (kind == pb.MsgApp || kind == pb.MsgHeartbeat || kind == pb.MsgSnap) && m.GetTerm() >= n.status.term {
		n.silentTicks = 0
	}
	return n.current().Step(m)
}

func (n *raftNode) Campaign() error                          { return n.current().Campaign() }
func (n *raftNode) ForgetLeader() error                      { return n.current().ForgetLeader() }
func (n *raftNode) TransferLeader(to uint64)                 { n.current().TransferLeader(to) }
func (n *raftNode) ReadIndex(context []byte)                 { n.current().ReadIndex(context) }
func (n *raftNode) Propose(data []byte) error                { return n.current().Propose(data) }
func (n *raftNode) ProposeConfChange(c pb.ConfChangeI) error { return n.current().ProposeConfChange(c) }
func (n *raftNode) ApplyConfChange(c pb.ConfChangeI)         { n.current().ApplyConfChange(c) }
func (n *raftNode) ReportUnreachable(id uint64)              { n.current().ReportUnreachable(id) }
func (n *raftNode) Ready() raft.Ready                        { return n.current().Ready() }

func (n *raftNode) ReportSnapshot(id uint64, s raft.SnapshotStatus) {
	n.current().ReportSnapshot(id, s)
}

// Tick advances the library's clock.
func (n *raftNode) Tick() {
	raw := n.current()
	if n.electionTimeout != nil {
		// The library draws its timeouts from a random source that a simulation cannot seed, so Config.Pin overrides them.
		role := Follower
		switch {
		case n.status.leader:
			role = Leader
		case n.status.leaderID == 0:
			role = Candidate
		}
		*n.electionTimeout = n.config.Pin(n.status.term, role)
	}
	n.silentTicks++
	raw.Tick()
}

// HasReady reports whether Advance has work.
func (n *raftNode) HasReady() bool {
	if n.bypass.active {
		return len(n.bypass.unwritten) > 0 || n.store.Last() > n.status.commit
	}
	return n.raw.HasReady()
}

// WithProgress visits a leader's view of each member.
func (n *raftNode) WithProgress(visit func(id uint64, typ raft.ProgressType, p tracker.Progress)) {
	n.raw.WithProgress(func(id uint64, typ raft.ProgressType, p tracker.Progress) {
		if n.bypass.active {
			// The library has not seen the entries that bypassed it.
			p.Match, p.Next = n.store.Last(), n.store.Last()+1
		}
		visit(id, typ, p)
	})
}

// follows reports whether the library is neither a leader nor a candidate.
func (n *raftNode) follows() bool { return n.raw.BasicStatus().RaftState == raft.StateFollower }

// transferring reports whether the library is transferring the leadership.
func (n *raftNode) transferring() bool { return n.raw.BasicStatus().LeadTransferee != raft.None }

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
