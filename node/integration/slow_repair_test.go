package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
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

func newSlowRepair(t *testing.T) *slowRepair {
	s := &slowRepair{cluster: newClusterOf(t, 3, func(config *engine.Config) {
		config.JetStream.BlockBytes, config.JetStream.CheckpointBytes = 4<<10, 8<<10
	})}
	s.create("S", 3)
	for range 30 {
		s.expect(0, "S", strings.Repeat("x", 400), `"seq"`)
	}
	s.run(300)

	s.leader = slices.IndexFunc(s.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup).IsLeader() })
	s.damaged, s.other = (s.leader+1)%3, (s.leader+2)%3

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
		s.run(1)

		if r := s.rigs[s.damaged]; s.ticks%stageTicks == 0 {
			staged := r.delayed
			r.delayed = nil
			r.node.StepAll(staged)
		}
	}
}

// awaitHold publishes until the damaged replica has taken no entry for half an election timeout.
func (s *slowRepair) awaitHold() {
	s.t.Helper()
	commit := func(server int) uint64 { return s.rigs[server].replica(meta.FirstGroup).Commit() }
	s.publishUntil("the replica is held", func() bool { return commit(s.leader)-commit(s.damaged) >= engine.ElectionTicksDefault/2 })
}

func TestSlowRepairFinishesWhilePublishesGoOn(t *testing.T) {
	s := newSlowRepair(t)
	term := s.termOfFirstStream()

	s.publishUntil("the replica is repaired", func() bool { return s.repaired })
	if now := s.termOfFirstStream(); now != term {
		t.Errorf("the term has gone from %d to %d", term, now)
	}
}

func TestSlowRepairGivesWayWhenTheMajorityNeedsTheReplica(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run("without the "+role, func(t *testing.T) {
			s := newSlowRepair(t)
			s.awaitHold()

			gone := s.other
			if role == "leader" {
				gone = s.leader
			}
			s.kill(gone)
			s.expect(s.damaged, "S", "x", `"seq"`)
		})
	}
}
