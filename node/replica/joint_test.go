package replica

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"weir/node/replica/raftwire"
	"weir/spec/gate"
	"weir/spec/ident"
)

// switchVotes tries a step of a joint change, and reports whether that was accepted.
func (w *world) switchVotes(h *host) bool {
	members := h.replica.Members()
	if Joint(members) {
		return w.rng.IntN(3) == 0 && h.leaveJoint()
	}
	c := Change{Kind: EnterJoint}
	for _, m := range members {
		if w.rng.IntN(4) == 0 || m.Learner && w.rng.IntN(2) == 0 {
			c.Switched = append(c.Switched, m)
		}
	}
	if h.replica.ChangeMembers(c, h) != nil {
		return false
	}
	w.joints++
	return true
}

// leaveJoint ends the joint configuration of a leader, unless it would lose its own vote, and reports whether that was accepted.
func (h *host) leaveJoint() bool {
	members := h.replica.Members()
	if !Joint(members) || !h.replica.Serving() {
		return false
	}
	if own, _ := h.replica.Member(h.id); own.Standing == raftwire.Outgoing {
		stays := slices.IndexFunc(members, func(m Member) bool { return !m.Learner && m.Standing == raftwire.Regular })
		return h.replica.Transfer(members[stays].ID, h)
	}
	return h.replica.ChangeMembers(Change{Kind: LeaveJoint}, h) == nil
}

// TestJointChangesKeepThePromises is TestGroupsKeepTheirPromises with joint configurations, which meet crashes, checkpoints and snapshots.
func TestJointChangesKeepThePromises(t *testing.T) {
	joints, seeds := 0, 0
	for seed := range gate.Sample(t, 200) {
		o := options{members: 3 + 2*int(seed%2), lossy: seed%5 > 0, resize: true, joint: true}
		w, broken := run(t, uint64(seed), o, 6000)
		if broken != "" {
			t.Fatal(broken)
		}
		joints, seeds = joints+w.joints, seeds+1
	}
	if t.Logf("%d joint changes in %d runs", joints, seeds); joints < seeds/2 {
		t.Error("the test does not reach what it is to test")
	}
}

// moving are the members of a group that is replacing voter 3 by 4.
var moving = []Member{
	{ID: 1, Server: 1}, {ID: 2, Server: 2}, {ID: 3, Server: 3, Standing: raftwire.Outgoing}, {ID: 4, Server: 4, Standing: raftwire.Incoming},
	{ID: 5, Server: 5, Learner: true, Standing: raftwire.Standby},
}

func TestAJointQuorumIsAMajorityOfBothSets(t *testing.T) {
	for _, c := range []struct {
		servers []ident.Server
		want    bool
	}{
		{[]ident.Server{1, 2}, true}, {[]ident.Server{1, 3, 4}, true},
		{[]ident.Server{1, 3, 5}, false}, {[]ident.Server{1, 4, 5}, false}, {[]ident.Server{3, 4}, false},
	} {
		if got := Quorum(moving, func(m Member) bool { return slices.Contains(c.servers, m.Server) }); got != c.want {
			t.Errorf("the servers %v: got %v", c.servers, got)
		}
	}
}

func TestStandingsAreStored(t *testing.T) {
	if got, err := raftwire.ParseMembers(raftwire.AppendMembers(nil, moving)); err != nil || !slices.Equal(got, moving) {
		t.Error(got, err)
	}
}

func TestUnfitJointChangesAreRefused(t *testing.T) {
	settled := leaveJoint(moving, LeaveJoint)
	for name, c := range map[string]struct {
		members []Member
		change  Change
	}{
		"a single change in between": {moving, Change{Kind: Remove, Member: moving[4]}},
		"a second joint change":      {moving, Change{Kind: EnterJoint, Switched: moving[4:]}},
		"nothing to leave":           {settled, Change{Kind: LeaveJoint}},
		"nothing to switch":          {settled, Change{Kind: EnterJoint}},
		"a stranger":                 {settled, Change{Kind: EnterJoint, Switched: []Member{{ID: 9, Server: 9, Learner: true}}}},
		"most of the voters":         {settled, Change{Kind: EnterJoint, Switched: settled[:2]}},
		"a voter on standby":         {settled, Change{Kind: AddLearner, Member: Member{ID: 1, Server: 1, Standing: raftwire.Standby}}},
	} {
		if err := (&membership{list: c.members}).validate(c.change); !errors.Is(err, ErrChange) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// TestARescueLeavesRaftWithTheLoggedMembers lets each member begin a rescue with each set of survivors, and interrupts it after each of
// the changes that an earlier leader may have left in the log.
func TestARescueLeavesRaftWithTheLoggedMembers(t *testing.T) {
	changes := []Change{{Kind: LeaveJoint}, {Kind: Remove, Member: moving[2]}, {Kind: Promote, Member: moving[4]}, {Kind: Remove, Member: moving[0]}}
	for _, self := range moving {
		for set := range 1 << len(moving) {
			survivors := []ident.Server{self.Server}
			for i, m := range moving {
				if set>>i&1 == 1 {
					survivors = append(survivors, m.Server)
				}
			}
			for n := range len(changes) + 1 {
				r := bareRescue(t, self.ID)
				r.Begin(survivors)
				for _, c := range changes[:n] {
					r.applyChange(c, c.toRaft(), 2)
					if _, votes := r.node.raw.Status().Config.Voters[0][self.ID]; votes != HasMember(r.members.list, self.ID) {
						t.Fatalf("rescuer %d with %v: after %v, Raft has %v", self.ID, survivors, c, r.node.raw.Status().Config)
					}
				}
				r.End()
				inRaft := (&tracker.ProgressTracker{Config: r.node.raw.Status().Config}).ConfState()
				if err := inRaft.Equivalent(confState(r.members.list)); err != nil {
					t.Fatalf("rescuer %d with %v, after %d changes: %v", self.ID, survivors, n, err)
				}
			}
		}
	}
}

// bareRescue returns the Rescue of one of the moving members, without the rest of its replica.
func bareRescue(t *testing.T, self uint64) *Rescue {
	store := raft.NewMemoryStorage()
	start := &pb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: confState(moving)}
	if err := store.ApplySnapshot(&pb.Snapshot{Metadata: start}); err != nil {
		t.Fatal(err)
	}
	raw, err := raft.NewRawNode(&raft.Config{ID: self, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxInflightMsgs: 1, Logger: quiet{}})
	if err != nil {
		t.Fatal(err)
	}
	return &Rescue{node: &raftNode{raw: raw}, members: &membership{self: self, list: moving}}
}
