package integration

import (
	"strings"
	"testing"

	"weir/spec/ident"
)

// TestQueueGroupLeavesOutASilentServerUntilItIsHeard freezes the server of one of two workers, without closing its routes.
func TestQueueGroupLeavesOutASilentServerUntilItIsHeard(t *testing.T) {
	const client, jobs = ident.Conn(1), 100
	c := newCluster(t, 3)
	for _, r := range c.rigs {
		r.open(client, `"headers":true`)
	}
	for _, r := range c.rigs[1:] {
		r.send(client, "SUB jobs workers 1\r\n")
	}
	c.settle()
	shares := func() (steady, frozen int) {
		for range jobs {
			c.rigs[0].send(client, "PUB jobs 0\r\n\r\n")
		}
		c.settle()
		return strings.Count(c.rigs[1].read(client), "MSG jobs"), strings.Count(c.rigs[2].read(client), "MSG jobs")
	}

	c.down[2] = true
	c.run(25)
	if steady, _ := shares(); steady != jobs {
		t.Errorf("the remaining worker got %d of %d jobs", steady, jobs)
	}

	c.down[2] = false
	c.run(1)
	if steady, frozen := shares(); steady+frozen != jobs || min(steady, frozen) < jobs/4 {
		t.Errorf("a tick after the silence, the workers got %d and %d of %d jobs", steady, frozen, jobs)
	}
}
