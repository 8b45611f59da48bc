package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/model/stream"
	"weir/node/engine"
	"weir/spec/gate"
)

// wrongLeader is a cluster in which the leader of the stream S alone has dropped messages.
type wrongLeader struct {
	*cluster
	// wrong leads, intact has all messages, and third is left to the test.
	wrong, intact, third int
	published            uint64
}

func newWrongLeader(t *testing.T) *wrongLeader {
	c := &wrongLeader{cluster: newClusterOf(t, 3, func(config *engine.Config) {
		smallLogs(config)
		config.JetStream.BlockBytes = 4 << 10
		config.Cluster.DigestEvery = 1 << 20 // no regular comparison comes to the rescue
	})}
	c.create("S", 3)
	c.wrong = int(c.leaderOf("S")[1] - '1')
	c.intact, c.third = (c.wrong+1)%3, (c.wrong+2)%3
	c.publish(30)
	c.run(300)

	config := c.machine(c.wrong).Config()
	limit := config.MaxMsgs
	config.MaxMsgs = 20
	c.publish(1)
	config.MaxMsgs = limit
	return c
}

func (c *wrongLeader) machine(server int) *stream.Machine {
	return c.rigs[server].replica(meta.FirstGroup).Machine().(*stream.Machine)
}

func (c *wrongLeader) publish(n int) {
	c.t.Helper()
	for range n {
		c.published++
		c.expect(c.intact, "S", strings.Repeat("x", 400), fmt.Sprintf(`"seq":%d`, c.published))
	}
}

func (c *wrongLeader) expectAllMessagesOn(servers ...int) {
	c.t.Helper()
	for _, server := range servers {
		if got := c.machine(server).State().Msgs; got != c.published {
			c.t.Errorf("server %d has %d of %d messages", server, got, c.published)
		}
	}
}

func TestFollowerUnderRepairOutvotesWrongLeader(t *testing.T) {
	gate.Only(t, "waits for the scrub")
	for _, busy := range []bool{false, true} {
		t.Run(fmt.Sprint("busy ", busy), func(t *testing.T) {
			c := newWrongLeader(t)
			damageGroup(t, c.rigs[c.third], "/msgs/")
			c.runUntil("the leader's replica is quarantined", func() bool {
				if busy {
					// The publish is on its way in the next tick, so it overlaps the comparison.
					c.rigs[c.intact].pub(requestConn, "S", "", "x")
				}
				return c.rigs[c.wrong].hasQuarantined()
			})
			c.run(300)

			state := c.machine(c.intact).State()
			c.published = state.LastSeq
			c.expectAllMessagesOn(c.wrong, c.intact, c.third)
			if c.rigs[c.intact].hasQuarantined() || c.rigs[c.third].hasQuarantined() {
				t.Error("a right replica was stopped")
			}
		})
	}
}

// TestOperatorDecidesBetweenTwoReplicas follows the manual when the third replica has no state with which it could break the tie.
func TestOperatorDecidesBetweenTwoReplicas(t *testing.T) {
	gate.Only(t, "starts many servers")
	for _, wiped := range []bool{false, true} {
		t.Run(fmt.Sprint("wiped ", wiped), func(t *testing.T) {
			c := newWrongLeader(t)
			c.kill(c.third)
			c.run(60)
			c.publish(40)
			c.run(60)
			if wiped {
				c.third = c.wipe(c.third, unchanged)
			} else {
				c.restart(c.third)
			}
			c.run(300)
			c.publish(1)
			c.run(5)
			c.expectAllMessagesOn(c.intact)
			if got := c.rigs[c.wrong].health(); !strings.Contains(got, "no majority agrees") {
				t.Fatalf("the leader says %s", got)
			}

			preferred := fmt.Sprintf(`{"placement":{"preferred":"n%d"}}`, c.intact+1)
			c.expect(c.intact, "$JS.API.STREAM.LEADER.STEPDOWN.S", preferred, `"success":true`)
			for _, replicas := range []int{1, 3} {
				c.run(50)
				c.expect(c.intact, "$JS.API.STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","subjects":["S"],"num_replicas":%d}`, replicas), `"config"`)
				c.run(300)
			}
			c.expectAllMessagesOn(c.wrong, c.intact, c.third)
			c.expectProblems()
		})
	}
}
