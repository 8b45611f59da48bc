package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
)

// TestOneFastClockExpiresNothing sets the clock of one server of three an hour ahead or back, at run time or before its start, and makes it
// lead a stream with a max_age of half an hour. Recently acknowledged messages stay, new ones get the right timestamp, and the server
// reports its clock as wrong until it is corrected.
func TestOneFastClockExpiresNothing(t *testing.T) {
	for _, hours := range []int64{1, -1} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d hours, restart %v", hours, restart), func(t *testing.T) { wrongClock(t, hours*3600e9, restart) })
		}
	}
}

func wrongClock(t *testing.T, ahead int64, restart bool) {
	c := newClusterOf(t, 3, func(*engine.Config) {})
	got := c.request(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["S"],"num_replicas":3,"max_age":1800000000000}`)
	if !strings.Contains(got, `"did_create":true`) {
		t.Fatal(got)
	}
	for range 20 {
		c.request(0, "S", "x")
	}
	leader := int(c.leaderOf("S")[1] - '1')
	wrong := (leader + 1) % 3
	r := c.rigs[wrong]
	var lines []string
	r.logged = func(line event.LogLine) { lines = append(lines, line.Text) }
	if restart {
		c.kill(wrong)
	}
	r.now.Wall += ahead
	if restart {
		r.forgetRequestConn()
		c.restart(wrong)
	}
	c.run(40)
	name := fmt.Sprintf("n%d", wrong+1)
	c.request(leader, "$JS.API.STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":%q}}`, name))
	c.run(100)
	if got := c.leaderOf("S"); got != name {
		t.Fatalf("%s leads", got)
	}
	c.request(0, "S", "x")
	c.run(100)
	if got := c.request(leader, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, `"messages":21`) {
		t.Errorf("after half a minute: %s", got)
	}
	right := c.rigs[leader].now.Wall
	if last := c.rigs[leader].replica(16).Machine().LastTime(); last > right || last < right-60e9 {
		t.Errorf("the newest entry is %d s ahead of the clocks of the others", (last-right)/1e9)
	}
	if text := strings.Join(lines, "\n"); !strings.Contains(text, "Clock differs from the other servers: the clock of this server is 1h0m0s") {
		t.Errorf("the log says %q", text)
	}
	if got := r.health(); !strings.Contains(got, "the clock of this server is 1h0m0s") {
		t.Errorf("health: %s", got)
	}
	r.now.Wall -= ahead
	c.run(40)
	for i, r := range c.rigs {
		if got := r.health(); got != healthy {
			t.Errorf("health of server %d with the right time: %s", i+1, got)
		}
	}
}

// resumedAlone returns a cluster whose machines were suspended for an hour. Only the server with the stream S, whose messages last half an
// hour, has resumed, and a publish to S has got no answer from it.
func resumedAlone(t *testing.T) (c *cluster, holder int) {
	c = newClusterOf(t, 3, systemUsers(t))
	c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S","max_age":1800000000000}`, `"did_create":true`)
	c.run(20)
	holder = c.holders(meta.FirstGroup)[0]
	c.kill((holder + 1) % 3)
	c.kill((holder + 2) % 3)
	c.stepClocks(time.Hour, 0, 1, 2)

	if got := c.as("app", holder, "S", "x"); got != "" {
		t.Errorf("before the clocks are compared, a publish gets %q", got)
	}
	if got := c.rigs[holder].node.Engine().Snapshot(c.rigs[holder].now, monitor.Want{}).Cluster.Clock; !strings.Contains(got, "hold writes back") {
		t.Errorf("the problem with the clock is %q", got)
	}
	return c, holder
}

func TestWriteAfterASuspendWaitsForAnotherClock(t *testing.T) {
	c, holder := resumedAlone(t)
	other := (holder + 1) % 3
	c.rigs[other].now.Wall = c.rigs[holder].now.Wall
	c.restart(other)
	c.run(100)
	c.asker("app", holder)("$JS.API.STREAM.INFO.S", "", `"messages":1,`)
}

func TestRescueEndsTheWaitForAnotherClock(t *testing.T) {
	c, holder := resumedAlone(t)
	c.asker("sys", holder)(rescueSubject, `{"quorum_needed":1}`, `"new_quorum":1`)
	c.run(100)
	c.asker("app", holder)("S", "x", `"seq":2`)
	if stamp, now := c.rigs[holder].replica(meta.FirstGroup).Machine().LastTime(), c.rigs[holder].now.Wall; now-stamp > int64(time.Minute) {
		t.Errorf("the newest entry is %v old", time.Duration(now-stamp))
	}
}

func TestSmallCorrectionOfALoneClockDelaysWritesOnlyBriefly(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"did_create":true`)
	c.run(20)
	holder := c.holders(meta.FirstGroup)[0]
	c.kill((holder + 1) % 3)
	c.kill((holder + 2) % 3)
	c.stepClocks(3*time.Second, holder)

	c.run(100)
	c.asker("app", holder)("S", "x", `"seq":1`)
}
