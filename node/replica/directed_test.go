package replica

import (
	"testing"

	"weir/sim/plants"
)

// directed is a world in which nothing happens by itself.
func directed(t *testing.T) *world {
	w := newWorld(t, 1, options{members: 3})
	w.patience = 1000 // no replica campaigns on its own
	return w
}

// only connects these replicas to each other and isolates all others.
func (w *world) only(ids ...uint64) {
	in := func(id uint64) bool {
		for _, o := range ids {
			if o == id {
				return true
			}
		}
		return false
	}
	for _, a := range w.hosts {
		for _, b := range w.hosts {
			w.cut[[2]uint64{a.id, b.id}] = !in(a.id) || !in(b.id)
		}
	}
}

// work runs all pending work without advancing time. Only the named replicas complete their disk writes.
func (w *world) work(ids ...uint64) {
	for range 20 {
		for range len(w.net) {
			w.deliver()
		}
		for _, id := range ids {
			w.host(id).finish()
		}
		for _, h := range w.hosts {
			h.flush()
		}
	}
}

// elect lets a replica win an election with the vote of the other one.
func (w *world) elect(id, other uint64) {
	for range 12 {
		w.host(other).tick() // until it no longer trusts its leader
	}
	h := w.host(id)
	h.replica.Campaign(h)
	for range 10 {
		w.work(id, other)
	}
	w.check(h.replica.IsLeader(), "replica %d does not lead", id)
}

// directedRun plays a scenario; the text says which property is broken.
func directedRun(t *testing.T, play func(w *world)) (broken string) {
	defer func() {
		if v, ok := recover().(violation); ok {
			broken = string(v)
		}
	}()
	play(directed(t))
	return ""
}

// formerLeader sends reads to a deposed leader that does not know of its successor.
func formerLeader(w *world) {
	a := w.host(1)
	w.elect(1, 2)
	a.propose()
	a.read() // a round, so that there can be a lease
	w.work(1, 2, 3)
	w.check(len(w.acked) == 1 && w.reads == 1, "the leader does not work")
	w.only(2, 3)
	w.elect(2, 3)
	w.host(2).propose()
	w.work(2, 3)
	w.check(len(w.acked) == 2, "the new leader does not work")
	a.read() // may not be answered by what it knows
	w.work(1)
	w.check(w.reads == 1, "a former leader answers a read")
	w.only(1, 2, 3)
	for range 3 {
		w.host(2).tick()
		w.work(1, 2, 3)
	}
	w.check(w.reads == 2 && !a.replica.IsLeader(), "a read is not answered by the word of the next leader")
	a.read() // a follower's, by the new leader's word
	w.work(1, 2, 3)
	w.check(w.reads == 3, "a follower does not answer a read")
}

// figure8 is the case for which a leader commits only entries of its own term by counting (Raft, figure 8).
func figure8(w *world) {
	a, b := w.host(1), w.host(2)
	w.elect(1, 3)
	a.propose()
	w.work(1, 2, 3)
	w.only()
	a.propose() // an entry that only the first replica has
	w.work(1)
	w.only(2, 3)
	for range 12 {
		w.host(3).tick()
	}
	b.replica.Campaign(b)
	for !b.replica.IsLeader() {
		w.deliver()
		b.finish()
		w.host(3).finish()
	}
	w.only()
	w.work(2) // an entry that only the second replica has, of a later term
	w.only(1, 3)
	a.tick() // it hears of the later term
	w.work(1, 3)
	w.elect(1, 3)
	w.work(1, 3)
	w.only(2, 3)
	b.tick() // it hears of the later term
	w.work(2, 3)
	for range 12 {
		w.host(3).tick()
	}
	b.replica.Campaign(b)
	for range 5 {
		w.work(2, 3)
	}
	w.only(1, 2, 3)
	for range 3 {
		w.host(1).tick()
		w.work(1, 2, 3)
	}
}

func TestFormerLeaderAnswersNothing(t *testing.T) {
	if broken := directedRun(t, formerLeader); broken != "" {
		t.Error(broken)
	}
}

func TestEntriesOfEarlierTermsAreNotCommittedByCounting(t *testing.T) {
	if broken := directedRun(t, figure8); broken != "" {
		t.Error(broken)
	}
}

// absentLearner adds a learner that never answers. Two of the three voters are still a quorum.
func absentLearner(w *world) {
	a := w.host(1)
	w.elect(1, 3)
	w.work(1, 2, 3)
	w.add(4)
	w.only(1, 2)
	err := a.replica.ChangeMembers(Change{Kind: AddLearner, Member: Member{ID: 4, Server: 4}}, a)
	w.check(err == nil, "adding a learner: %v", err)
	for range 3 {
		w.work(1, 2)
	}
	a.propose()
	for range 3 {
		w.work(1, 2)
	}
	w.check(len(w.acked) == 1, "%d commands are acknowledged, want 1", len(w.acked))
}

func TestLearnersDoNotCountForTheQuorum(t *testing.T) {
	if broken := directedRun(t, absentLearner); broken != "" {
		t.Error(broken)
	}
}

// TestPlantsBreakScenarios checks that the scenarios above detect the faults they are written for.
func TestPlantsBreakScenarios(t *testing.T) {
	for _, c := range []struct {
		plant string
		play  func(w *world)
	}{
		{"read-old-leader", formerLeader}, {"read-without-quorum", formerLeader}, {"commit-earlier-term", figure8},
		{"learner-votes", absentLearner},
	} {
		plants.Put(t, c.plant)
		if directedRun(t, c.play) == "" {
			t.Errorf("%s is not found", c.plant)
		}
	}
}

// TestTransferKeepsWhatWaits transfers leadership while commands are pending. Each caller gets a result or is told that the outcome is
// unknown; none is forgotten.
func TestTransferKeepsWhatWaits(t *testing.T) {
	w := directed(t)
	a, b := w.host(1), w.host(2)
	w.elect(1, 3)
	w.work(1, 2, 3)
	if a.replica.Transfer(7, a) || b.replica.Transfer(1, b) {
		t.Fatal("leadership goes to nobody, or from a follower")
	}
	w.only(1, 3)
	if !a.replica.Transfer(2, a) {
		t.Fatal("leadership can not be handed over")
	}
	a.propose()
	w.work(1, 3)
	if len(w.acked) != 0 || !a.replica.Dirty() {
		t.Fatal("a command was proposed while leadership is handed over")
	}
	for range 12 { // the other one is not there; the leader leads on
		a.tick()
		w.work(1, 3)
	}
	if !a.replica.Serving() || len(w.acked) != 1 {
		t.Fatalf("after a transfer that failed: serving %v, acknowledged %d", a.replica.Serving(), len(w.acked))
	}
	w.only(1, 2, 3)
	for range 3 {
		a.tick()
		w.work(1, 2, 3)
	}
	if !a.replica.Transfer(2, a) {
		t.Fatal("leadership can not be handed over")
	}
	for range 5 {
		w.work(1, 2, 3)
	}
	if !b.replica.Serving() || a.replica.Serving() || a.replica.Leader() != 2 {
		t.Fatal("leadership was not handed over")
	}
}

// TestChangesAreRefused lists changes of the membership that can not be made.
func TestChangesAreRefused(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	if err := a.replica.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 2}}, a); err != ErrNotLeader {
		t.Errorf("a follower changes members: %v", err)
	}
	w.elect(1, 3)
	w.work(1, 2, 3)
	for _, c := range []Change{
		{Kind: AddLearner, Member: Member{ID: 2, Server: 9}}, {Kind: AddLearner}, {Kind: Promote, Member: Member{ID: 2}},
		{Kind: Promote, Member: Member{ID: 9}}, {Kind: Remove, Member: Member{ID: 9}},
	} {
		if err := a.replica.ChangeMembers(c, a); err == nil {
			t.Errorf("%+v is made", c)
		}
	}
	if err := a.replica.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 3}}, a); err != nil {
		t.Fatal(err)
	}
	if err := a.replica.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 2}}, a); err != ErrChangePending {
		t.Errorf("a second change begins: %v", err)
	}
	for range 3 {
		w.work(1, 2, 3)
	}
	if len(a.replica.Members()) != 2 || !a.replica.MembersSettled() {
		t.Fatalf("members %v, settled %v", a.replica.Members(), a.replica.MembersSettled())
	}
	if err := a.replica.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 1}}, a); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		w.work(1, 2, 3)
	}
	b := w.host(2).replica
	if !b.Serving() || len(b.Members()) != 1 || !b.MembersSettled() || a.replica.IsLeader() {
		t.Fatalf("the last member: serving %v, members %v", b.Serving(), b.Members())
	}
	if err := b.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 2}}, w.host(2)); err == nil {
		t.Error("the last voter is removed")
	}
}

// TestTailIsBounded disconnects a follower: the leader keeps the missing entries up to a bound, and then sends a snapshot.
func TestTailIsBounded(t *testing.T) {
	w := directed(t)
	a, c := w.host(1), w.host(3)
	w.elect(1, 2)
	w.work(1, 2, 3)
	propose := func(n int) {
		for range n {
			a.propose()
			w.work(1, 2)
			a.tick()
		}
	}
	w.only(1, 2)
	propose(5)
	if a.replica.log.Bytes() == 0 {
		t.Fatal("the leader keeps nothing for a follower that lags")
	}
	w.only(1, 2, 3)
	for range 3 {
		a.tick()
		w.work(1, 2, 3)
	}
	if c.machine.index != a.machine.index || w.snaps != 0 || a.replica.log.Bytes() != 0 {
		t.Fatalf("the follower has %d of %d after %d snapshots, the leader keeps %d bytes", c.machine.index, a.machine.index, w.snaps, a.replica.log.Bytes())
	}
	w.only(1, 2)
	propose(60)
	if n := a.replica.log.Bytes(); n == 0 || n > 2000+1200 {
		t.Fatalf("the leader keeps %d bytes", n)
	}
	w.only(1, 2, 3)
	for range 60 {
		a.tick()
		w.work(1, 2, 3)
		if a.wanted {
			a.checkpoint()
		}
		c.install()
	}
	if c.machine.index != a.machine.index || w.snaps == 0 {
		t.Fatalf("the follower has %d of %d after %d snapshots", c.machine.index, a.machine.index, w.snaps)
	}
	for _, h := range w.hosts {
		h.replica.Retire()
	}
	if w.load.logBytes != 0 || w.load.bytes != 0 {
		t.Errorf("%+v is left", w.load)
	}
}

// Raft refuses the empty entry that follows a change while leadership is moving. If the transfer fails, no new leader appends one.
func TestMembersSettleAfterAFailedTransfer(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	w.elect(1, 3)
	w.work(1, 2, 3)
	w.only(1, 2)
	if err := a.replica.ChangeMembers(Change{Kind: AddLearner, Member: Member{ID: 4, Server: 4}}, a); err != nil {
		t.Fatal(err)
	}
	if !a.replica.Transfer(3, a) {
		t.Fatal("the transfer does not begin")
	}
	w.work(1, 2)
	if r := a.replica; len(r.Members()) != 4 || !r.Transferring() || r.MembersSettled() {
		t.Fatalf("during the transfer: members %v, transferring %v, settled %v", r.Members(), r.Transferring(), r.MembersSettled())
	}

	for range 2 * a.replica.config.ElectionTicks {
		a.tick()
		w.work(1, 2)
	}
	if r := a.replica; !r.Serving() || r.Transferring() || !r.MembersSettled() {
		t.Errorf("after the transfer: serving %v, transferring %v, settled %v", r.Serving(), r.Transferring(), r.MembersSettled())
	}
}

// A sole member does not tick, so no timeout would end a transfer to the member that was just removed.
func TestTransferEndsWhenTheSuccessorIsRemoved(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	w.elect(1, 3)
	w.work(1, 2, 3)
	for _, id := range []uint64{3, 2} {
		if err := a.replica.ChangeMembers(Change{Kind: Remove, Member: Member{ID: id}}, a); err != nil {
			t.Fatal(err)
		}
		if id == 2 {
			a.replica.transfer = leaderTransfer{successor: id, started: true} // its MsgTimeoutNow is lost
		}
		for range 3 {
			w.work(1, 2, 3)
		}
	}
	if r := a.replica; len(r.Members()) != 1 || !r.Serving() || r.Transferring() {
		t.Errorf("members %v, serving %v, transferring %v", r.Members(), r.Serving(), r.Transferring())
	}
}

func TestLeaderWithAStalledDiskCanHandOver(t *testing.T) {
	for _, working := range [][]uint64{{2, 3}, {}} {
		broken := directedRun(t, func(w *world) {
			w.elect(1, 2)
			w.work(1, 2, 3)
			leader := w.host(1)
			for range (StalledElections + 1) * leader.replica.config.ElectionTicks {
				leader.propose()
				leader.tick()
				if r := leader.replica; r.Stalled() && !r.Transferring() {
					r.Transfer(2, leader)
				}
				w.work(working...)
			}
			moved := w.host(2).replica.Serving() || w.host(3).replica.Serving()
			w.check(moved == (len(working) > 0) && moved != leader.replica.IsLeader(), "with the disks of %v working, moved is %v", working, moved)
		})
		if broken != "" {
			t.Error(broken)
		}
	}
}
