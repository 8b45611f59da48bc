package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/spec/ident"
)

// TestQueueGroupLeavesOutASilentServerUntilItIsHeard freezes the server of one of two workers, without closing its routes.
func TestQueueGroupLeavesOutASilentServerUntilItIsHeard(t *testing.T) {
	for name, hasJetStream := range map[string][]string{
		"all have JetStream": {"n1", "n2", "n3"}, "only the publisher's server has it": {"n1"},
		"only the workers' servers have it": {"n2", "n3"}, "none has it": nil,
	} {
		t.Run(name, func(t *testing.T) {
			freezeWorker(t, newClusterOf(t, 3, func(config *engine.Config) {
				config.JetStream.Enabled = slices.Contains(hasJetStream, config.ServerName)
			}))
		})
	}
}

func freezeWorker(t *testing.T, c *cluster) {
	const client, jobs = ident.Conn(1), 100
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

	for range 20 {
		c.run(23)
		if steady, frozen := shares(); min(steady, frozen) < jobs/4 {
			t.Fatalf("on idle servers, the workers got %d and %d of %d jobs", steady, frozen, jobs)
		}
	}

	c.down[2] = true
	c.run(25)
	if steady, _ := shares(); steady != jobs {
		t.Errorf("the remaining worker got %d of %d jobs", steady, jobs)
	}

	c.down[2] = false
	c.run(3)
	if steady, frozen := shares(); steady+frozen != jobs || min(steady, frozen) < jobs/4 {
		t.Errorf("a ping after the silence, the workers got %d and %d of %d jobs", steady, frozen, jobs)
	}
}
