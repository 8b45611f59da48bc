package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

// slowRepair is a stream on three servers that gets a message with every tick. One follower is damaged, and verifies its blocks as slowly
// as that of a large stream does.
type slowRepair struct {
	*cluster
	leader, damaged, other int
	ticks                  int
	repaired               bool
}

// stageTicks is how long each step of the verification takes: longer than any election timeout.
const stageTicks = 3 * engine.ElectionTicksDefault

func newSlowRepair(t *testing.T) *slowRepair { return newSlowRepairOn(t, 3) }

// newSlowRepairOn is newSlowRepair with any number of servers, all of which have a replica.
func newSlowRepairOn(t *testing.T, servers int) *slowRepair {
	s := &slowRepair{cluster: newClusterOf(t, servers, func(config *engine.Config) {
		config.JetStream.BlockBytes, config.JetStream.CheckpointBytes = 4<<10, 8<<10
	})}
	s.create("S", servers)
	for range 30 {
		s.expect(0, "S", strings.Repeat("x", 400), `"seq"`)
	}
	s.run(300)

	s.leader = slices.IndexFunc(s.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup).IsLeader() })
	s.damaged, s.other = (s.leader+1)%servers, (s.leader+2)%servers

	r := s.rigs[s.damaged]
	damageGroup(t, r, "/msgs/")
	r.delays = func(c *event.Completion) bool { return c.Kind == event.Stage }
	r.logged = func(line event.LogLine) { s.repaired = s.repaired || strings.Contains(line.Text, "has been repaired") }
	return s
}

// publishUntil lets time pass until done reports true, and expects an acknowledgement for every message meanwhile.
func (s *slowRepair) publishUntil(what string, done func() bool) {
	s.t.Helper()
	for limit := s.ticks + 100*stageTicks; !done(); s.ticks++ {
		if s.ticks == limit {
			s.t.Fatalf("the test has waited in vain until %s", what)
		}

		s.expect(s.leader, "S", "x", `"seq"`)
		if s.run(1); s.ticks%stageTicks == 0 {
			s.finishStage()
		}
	}
}

// finishStage ends the step of the verification that is under way.
func (s *slowRepair) finishStage() {
	r := s.rigs[s.damaged]
	staged := r.delayed
	r.delayed = nil
	r.node.StepAll(staged)
	s.settle()
}

// awaitHold publishes until the damaged replica has taken no entry for half an election timeout.
func (s *slowRepair) awaitHold() {
	s.t.Helper()
	commit := func(server int) uint64 { return s.rigs[server].replica(meta.FirstGroup).Commit() }
	s.publishUntil("the replica is held", func() bool { return commit(s.leader)-commit(s.damaged) >= engine.ElectionTicksDefault/2 })
}

// awaitQuiescentHold lets the group outrun the first pass and quiesce, and waits until the second pass has begun.
func (s *slowRepair) awaitQuiescentHold() {
	s.t.Helper()
	r := s.rigs[s.damaged]
	s.publishUntil("the first pass has begun", func() bool { return len(r.delayed) > 0 })
	s.expect(s.leader, "S", "x", `"seq"`)

	passes := 1
	s.rigs[s.leader].submitted = func(ops []event.Op) {
		if slices.ContainsFunc(ops, func(op event.Op) bool { return op.Kind == event.Pin }) {
			passes++
		}
	}
	for range 100 {
		s.run(stageTicks)
		if s.finishStage(); passes > 1 {
			break
		}
	}
	if passes != 2 || !r.replica(meta.FirstGroup).Quiesced() {
		s.t.Fatalf("the replica is not quiescent in the second pass; %d have begun", passes)
	}
}

// fillOther publishes until the intact follower has no room for messages.
func (s *slowRepair) fillOther() {
	s.t.Helper()
	r := s.rigs[s.other]
	r.disk.SetCapacity(r.disk.Used())
	for range 100 {
		if got := s.request(s.leader, "S", strings.Repeat("x", 64<<10)); !strings.Contains(got, `"seq"`) {
			s.t.Fatalf("while the follower's disk fills, a publish gets %q", got)
		}
		if r.node.Engine().Hello().Troubles.DiskFull {
			return
		}
	}
	s.t.Fatal("the follower's disk does not fill")
}

func TestSlowRepairFinishesWhilePublishesGoOn(t *testing.T) {
	s := newSlowRepair(t)
	term := s.termOfFirstStream()

	s.publishUntil("the replica is repaired", func() bool { return s.repaired })
	if now := s.termOfFirstStream(); now != term {
		t.Errorf("the term has gone from %d to %d", term, now)
	}
}

// slowOnlyForOldBlocks lets the blocks from before the damage stand for a large stream. Verifying or fetching them is slow each time, and all
// other steps take no time.
func (s *slowRepair) slowOnlyForOldBlocks() {
	const oldBlocks, sealedMessages = 4, 27

	r := s.rigs[s.damaged]
	slow := map[event.Ticket]bool{}
	r.submitted = func(ops []event.Op) {
		for _, op := range ops {
			part := op.Snapshot.Part
			slow[op.Ticket] = op.Kind == event.StagePart && part != event.SectionsPart && part <= oldBlocks
		}
	}
	r.delays = func(c *event.Completion) bool {
		// A question begins with whether every message is digested, and with its first sequence.
		question := c.Staged.Question
		verifiesOldBlock := len(question) > 1 && question[0] == 1 && question[1] <= sealedMessages
		return slow[c.Ticket] || verifiesOldBlock
	}
}

func TestSlowRepairFinishesAlthoughTheMajorityNeedsTheReplica(t *testing.T) {
	for name, servers := range map[string]int{"two replicas": 2, "one of three is down": 3} {
		t.Run(name, func(t *testing.T) {
			s := newSlowRepairOn(t, servers)
			s.slowOnlyForOldBlocks()
			if servers == 3 {
				s.kill(s.other)
			}
			leader := s.rigs[s.leader].replica(meta.FirstGroup)
			term := leader.Term()

			s.publishUntil("the replica is repaired", func() bool { return s.repaired })
			if leader.Term() != term {
				t.Errorf("the term has gone from %d to %d", term, leader.Term())
			}
		})
	}
}

func TestSlowRepairGivesWayWhenTheMajorityNeedsTheReplica(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	losses := map[string]func(s *slowRepair){
		"the leader stops":            func(s *slowRepair) { s.kill(s.leader) },
		"the follower stops":          func(s *slowRepair) { s.kill(s.other) },
		"the follower's disk is full": (*slowRepair).fillOther,
	}
	holds := map[string]func(s *slowRepair){"busy": (*slowRepair).awaitHold, "quiescent": (*slowRepair).awaitQuiescentHold}

	for state, await := range holds {
		for loss, lose := range losses {
			t.Run(state+"/"+loss, func(t *testing.T) {
				s := newSlowRepair(t)
				await(s)

				lose(s)
				s.expect(s.damaged, "S", "x", `"seq"`)
			})
		}
	}
}

func TestNobodyCountsOnAReplicaThatARepairHolds(t *testing.T) {
	s := newSlowRepair(t)
	s.awaitHold()

	impaired := func() bool { return slices.Contains(s.rigs[s.damaged].node.Engine().Hello().Impaired, meta.FirstGroup) }
	if s.run(engine.ElectionTicksDefault); !impaired() {
		t.Error("the held replica is announced as current")
	}
	if s.rigs[s.damaged].replica(meta.FirstGroup).HasWaiters() {
		t.Error("the held replica waits for an answer that it would drop")
	}

	s.publishUntil("the replica is repaired and current", func() bool { return s.repaired && !impaired() })
}

func TestReadEndsTheHoldOfAQuiescentReplicaThatTheMajorityNeeds(t *testing.T) {
	s := newSlowRepair(t)
	s.awaitQuiescentHold()
	s.kill(s.other)

	r := s.rigs[s.leader]
	r.pub(requestConn, "$JS.API.STREAM.MSG.GET.S", "_INBOX.q.1", `{"seq":1}`)
	if s.settle(); s.rigs[s.damaged].replica(meta.FirstGroup).Quiesced() {
		t.Error("the held replica stays quiescent")
	}
}
