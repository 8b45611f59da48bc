package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
)

// counted is a cluster of three with the stream S of three replicas, to which numbers are published one after the other.
type counted struct {
	*cluster
	t     *testing.T
	count int
}

func newCounted(t *testing.T) *counted {
	c := &counted{cluster: newCluster(t, 3), t: t}
	c.create("S", 3)
	return c
}

// publish publishes the next number through a server.
func (c *counted) publish(i int) {
	c.t.Helper()
	c.count++
	if got := c.request(i, "S", fmt.Sprint(c.count)); !strings.Contains(got, fmt.Sprintf(`"seq":%d`, c.count)) {
		c.t.Fatalf("message %d through n%d: %s", c.count, i+1, got)
	}
}

// restartAll restarts each server in turn, and calls then after each restart.
func (c *counted) restartAll(then func(i int)) {
	for i := range c.rigs {
		c.kill(i)
		c.rigs[i].forgetRequestConn()
		c.restart(i)
		c.run(100)
		then(i)
	}
}

// TestReplicaThatCameBackSurvivesARestart scales a stream from three replicas to one and back, so that servers get a second replica of it,
// and restarts each. A restarted server's catalog may still name the first replica.
func TestReplicaThatCameBackSurvivesARestart(t *testing.T) {
	c := newCounted(t)
	current := func(replicas int) {
		t.Helper()
		got := c.request(0, "$JS.API.STREAM.INFO.S", "")
		for range 20 {
			if strings.Count(got, `"current":true`) == replicas-1 && strings.Count(got, `"name":"n`) == replicas-1 {
				return
			}
			c.run(10)
			got = c.request(0, "$JS.API.STREAM.INFO.S", "")
		}
		t.Fatalf("want %d replicas: %s", replicas, got)
	}
	for range 10 {
		c.publish(0)
	}
	for round := range 3 {
		for _, replicas := range []int{1, 3} {
			got := c.request(round, "$JS.API.STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, replicas))
			if strings.Contains(got, `"error"`) {
				t.Fatal(got)
			}
			current(replicas)
			c.publish(round)
		}
		c.restartAll(func(i int) {
			current(3)
			c.publish(i)
		})
	}
	for i := range c.rigs {
		if got := c.request(i, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, fmt.Sprintf(`"messages":%d,`, c.count)) {
			t.Fatalf("through n%d, after %d messages: %s", i+1, c.count, got)
		}
	}
}

// TestScalingBackNeedsNotWaitForTheFirstScaling asks for one replica and soon for three again, at different steps of the first
// change, and restarts each server afterwards.
func TestScalingBackNeedsNotWaitForTheFirstScaling(t *testing.T) {
	c := newCounted(t)
	scale := func(replicas int) {
		t.Helper()
		got := c.request(0, "$JS.API.STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, replicas))
		if !strings.Contains(got, fmt.Sprintf(`"num_replicas":%d`, replicas)) {
			t.Fatal(got)
		}
	}
	for round := range 4 {
		c.publish(0)
		scale(1)
		c.run(round) // the group has taken the more steps, the later it is
		scale(3)
		got := ""
		for range 40 {
			c.run(10)
			if got = c.request(0, "$JS.API.STREAM.INFO.S", ""); strings.Count(got, `"current":true`) == 2 && !strings.Contains(got, `"pending"`) {
				break
			}
		}
		if strings.Count(got, `"current":true`) != 2 {
			t.Fatalf("round %d: %s", round, got)
		}
		c.publish(0)
	}
	c.restartAll(c.publish)
}

// TestOnlyReplicasWithAVoteAreCurrent scales a stream up and checks at every tick: once all replicas are reported as current, it must be
// safe to stop any server.
func TestOnlyReplicasWithAVoteAreCurrent(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	if got := c.request(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","num_replicas":3}`); strings.Contains(got, `"error"`) {
		t.Fatal(got)
	}
	for tick := range 200 {
		got := c.request(0, "$JS.API.STREAM.INFO.S", "")
		voters := c.voters(16)
		current := strings.Count(got, `"current":true`)
		if current > max(voters-1, 0) {
			t.Fatalf("tick %d: %d replicas beside the leader are current, %d vote: %s", tick, current, voters-1, got)
		}
		if current == 2 {
			return
		}
		c.run(1)
	}
	t.Fatal("the replicas never become current")
}

func TestMaxHAAssetsBoundsReplicatedStreams(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.JetStream.Limits.MaxHAAssets = 1 })
	for _, step := range [][3]string{
		{"CREATE.A", `{"name":"A","num_replicas":3}`, `"created"`},
		{"CREATE.B", `{"name":"B","num_replicas":2}`, "no suitable peers"},
		{"CREATE.B", `{"name":"B"}`, `"created"`},
		{"UPDATE.B", `{"name":"B","num_replicas":3}`, "no suitable peers"},
		{"DELETE.A", "", `"success":true`},
		{"UPDATE.B", `{"name":"B","num_replicas":3}`, `"created"`},
	} {
		c.expect(0, "$JS.API.STREAM."+step[0], step[1], step[2])
	}
}
