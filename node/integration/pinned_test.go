package integration

import (
	"fmt"
	"testing"
)

// Balancing begins after 600 ticks, and then moves a leadership every 64.
const balancedTicks = 1000

// pinAll creates three streams, and has the server n1 lead them all.
func (c *cluster) pinAll() (streams []string) {
	streams = []string{"A", "B", "C"}
	for _, name := range streams {
		c.create(name, 3)
		if c.leaderOf(name) == "n1" {
			c.stepDown(name, "n2")
		}
		c.stepDown(name, "n1")
	}
	return streams
}

func (c *cluster) stepDown(stream, to string) {
	c.t.Helper()
	c.expect(1, "$JS.API.STREAM.LEADER.STEPDOWN."+stream, fmt.Sprintf(`{"placement":{"preferred":%q}}`, to), `"success":true`)
}

func (c *cluster) ledBy(server string, streams []string) (led int) {
	for _, name := range streams {
		if c.leaderOf(name) == server {
			led++
		}
	}
	return led
}

func TestChosenLeadersStayAndReturnAfterAFailover(t *testing.T) {
	c := newCluster(t, 3)
	streams := c.pinAll()
	c.run(balancedTicks)
	if led := c.ledBy("n1", streams); led != 3 {
		t.Fatalf("the chosen server leads %d of 3 streams", led)
	}

	c.kill(0)
	c.run(40)
	for _, name := range streams {
		c.expect(1, name, "message", `"seq":1`)
	}
	c.rigs[0].forgetRequestConn()
	c.restart(0)
	c.run(balancedTicks)
	if led := c.ledBy("n1", streams); led != 3 {
		t.Errorf("the chosen server leads %d of 3 streams after its restart", led)
	}
}

func TestStepDownWithoutANameEndsTheChoice(t *testing.T) {
	c := newCluster(t, 3)
	streams := c.pinAll()
	for _, name := range streams {
		c.stepDown(name, "")
	}
	c.run(balancedTicks)
	if led := c.ledBy("n1", streams); led > 1 {
		t.Errorf("the server that was chosen once leads %d of 3 streams", led)
	}
}
