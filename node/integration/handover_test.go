package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

func TestLeadershipFollowsTheLinkToTheHubAfterItsDelay(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) {
		config.Linked, config.LeafNodes.MigrateAfterNanos = true, map[string]int64{"$G": 5e9}
	})
	c.create("S", 3)
	first := c.leaderOf("S")
	linked := int(first[1]-'0') % 3
	link := func(r *rig) {
		r.openLeaf(7, `"is_hub":true,"name":"hub"`)
		r.send(7, "LS+ $LDS.hub\r\n") // the other servers know a link by its interest
	}
	expect := func(ticks int, want string) {
		t.Helper()
		c.run(ticks)
		if got := c.leaderOf("S"); got != want {
			t.Fatalf("%s leads, want %s", got, want)
		}
	}

	link(c.rigs[linked])
	expect(40, first)
	expect(80, "n"+itoa(linked+1))

	link(c.rigs[(linked+1)%3])
	expect(200, "n"+itoa(linked+1))
}

// The publisher is faster than the ticks: no time passes between an answer and its next message.
func TestLeaderOverItsLimitRefusesOneMessageIfOthersHaveRoom(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) {
		if config.ServerName == "n1" {
			config.JetStream.Limits.ServerMaxStore = 10_000
		}
	})
	c.create("S", 3)
	if c.leaderOf("S") != "n1" {
		c.expect(0, "$JS.API.STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"n1"}}`, `"success":true`)
	}
	c.run(150)

	refused := 0
	for range 50 {
		refused += strings.Count(c.request(0, "S", strings.Repeat("x", 1000)), `"error"`)
	}
	if leader := c.leaderOf("S"); refused != 1 || leader == "n1" {
		t.Errorf("%d messages were refused, and %s leads", refused, leader)
	}
}
