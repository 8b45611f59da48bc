package integration

import (
	"slices"
	"testing"

	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

func TestGroupsQuiesceWithoutAServerAndWakeWhenItReturns(t *testing.T) {
	for victim := range 3 {
		for _, killed := range []bool{true, false} {
			c, other := newCluster(t, 3), (victim+1)%3
			expectQuiet := func(when string) {
				c.run(100)
				for i, r := range c.rigs {
					r.node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
						if !c.down[i] && !r.Quiesced() {
							t.Errorf("%s %d (killed: %t), group %d is awake on %d", when, victim, killed, group, i)
						}
					})
				}
			}
			c.create("S", 3)
			expectQuiet("with server")

			// Unless it is killed, it keeps its sessions and stays quiescent, so that only the leader can tell it what it has missed.
			c.down[victim] = true
			if killed {
				c.kill(victim)
			}
			c.run(100)
			c.expect(other, "S", "x", `"seq":1`)
			expectQuiet("without server")

			c.down[victim] = false
			if killed {
				c.restart(victim)
			}
			expectQuiet("after the return of server")
			if got, want := c.rigs[victim].replica(meta.FirstGroup).Commit(), c.rigs[other].replica(meta.FirstGroup).Commit(); got != want {
				t.Errorf("server %d (killed: %t) is at entry %d of %d", victim, killed, got, want)
			}
		}
	}
}

// If the follower dropped the entries and then took over, the absent server would need a snapshot for one missed message.
func TestIdleFollowerKeepsWhatAnAbsentServerLacks(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.run(100)

	c.kill(2)
	c.run(100)
	c.expect(0, "S", "x", `"seq":1`)
	c.run(100)

	for i, r := range c.rigs[:2] {
		if r.replica(meta.FirstGroup).LogBytes() == 0 {
			t.Errorf("server %d has dropped the entry", i)
		}
	}
}

// When the absent server has caught up, only heartbeats tell the other follower, which is still quiescent, that it can drop the entries.
func TestIdleFollowerDropsEntriesAlthoughHeartbeatsAreLost(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	for lossyTicks := 1; lossyTicks <= 8; lossyTicks++ {
		c := newCluster(t, 3)
		c.create("S", 3)
		c.run(100)
		leader := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup).IsLeader() })
		follower, absent := (leader+1)%3, (leader+2)%3

		c.down[absent] = true
		c.run(100)
		c.expect(leader, "S", "x", `"seq":1`)
		c.run(100)

		c.down[absent] = false
		c.drops = func(_, to int, f *peerwire.Frame) bool { return to == follower && f.Kind == peerwire.Beat }
		for range 100 {
			if c.run(1); c.rigs[absent].replica(meta.FirstGroup).Commit() == c.rigs[leader].replica(meta.FirstGroup).Commit() {
				break
			}
		}
		c.run(lossyTicks)
		c.drops = nil
		c.run(100)

		for i, r := range c.rigs {
			if s := r.replica(meta.FirstGroup); s.LogBytes() > 0 || !s.Quiesced() {
				t.Errorf("after %d ticks of loss, server %d keeps %d bytes (quiescent: %t)", lossyTicks, i, s.LogBytes(), s.Quiesced())
			}
		}
	}
}

// With thousands of idle streams, each further round of heartbeats would be a burst of work just when a server has failed.
func TestIdleGroupDoesNotRepeatHeartbeatsForASilentServer(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.run(100)
	leader := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup).IsLeader() })

	c.down[(leader+1)%3] = true
	awakeTicks := 0
	for range 100 {
		if c.run(1); !c.rigs[leader].replica(meta.FirstGroup).Quiesced() {
			awakeTicks++
		}
	}
	if awakeTicks > 1 { // in which the leader learns that it still has a majority
		t.Errorf("the group was awake for %d ticks after a follower had fallen silent", awakeTicks)
	}
}
