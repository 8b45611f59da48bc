package integration

import (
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
