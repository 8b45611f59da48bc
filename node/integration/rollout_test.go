package integration

import (
	"fmt"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/spec/ident"
)

// A rollout goes on when a server is healthy, so one that lacks a replica of its predecessor must not be.
func TestSuccessorThatDoesNotSuitIsHealthyOnlyWithAllReplicas(t *testing.T) {
	for name, change := range map[string]func(*engine.Config){
		"less storage": func(config *engine.Config) { config.JetStream.Limits.ServerMaxStore = 990 << 10 },
		"no tag":       func(config *engine.Config) { config.Cluster.Tags = nil },
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, 3, func(config *engine.Config) {
				config.JetStream.Limits.ServerMaxStore = 1000 << 10
				config.Cluster.Tags = []string{"ssd"}
			})
			streams := []string{"A", "B"}
			for _, stream := range streams {
				config := fmt.Sprintf(`{"name":%q,"num_replicas":3,"max_bytes":%d,"placement":{"tags":["ssd"]}}`, stream, 500<<10)
				c.expect(0, "$JS.API.STREAM.CREATE."+stream, config, `"created"`)
				c.expect(0, stream, "m", `"seq":1}`)
			}

			successor := c.rigs[c.wipe(2, change)]
			for tick := range 200 {
				c.run(1)
				for i, stream := range streams {
					own := successor.replica(meta.FirstGroup + ident.Group(i))
					if (own == nil || !own.Votes()) && successor.health() == healthy {
						t.Fatalf("healthy after %d ticks, without a replica of %s", tick, stream)
					}
				}
			}

			if !successor.replica(meta.Group).Votes() {
				t.Errorf("the successor has not joined: %s", successor.health())
			}
			for _, stream := range streams {
				c.expect(0, stream, "m", `"seq":2}`)
			}
		})
	}
}
