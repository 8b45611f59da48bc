package integration

import (
	"strings"
	"testing"
	"time"

	"weir/node/engine"
	"weir/node/event"
)

// seedWaitTicks is the SeedWait of asSeed in ticks.
const seedWaitTicks = 30

// asSeed configures a server without routes.
func asSeed(config *engine.Config) {
	config.Cluster.Expected = 1
	config.Cluster.SeedWait = seedWaitTicks * time.Duration(engine.TickNanosDefault)
}

// withWipedSeed returns a cluster with the stream S in which the fourth server, which has no sessions yet, takes the place of the first.
func withWipedSeed(t *testing.T) *cluster {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.kill(0)
	c.add(func(config *engine.Config) {
		asSeed(config)
		config.ServerName = "n1"
	})
	return c
}

func TestWipedSeedWaitsForItsCluster(t *testing.T) {
	c := withWipedSeed(t)
	seed := c.rigs[3]
	c.run(seedWaitTicks - 2)
	if seed.health() == healthy {
		t.Error("the seed is healthy before it has met its cluster")
	}
	c.connect(3, 1)
	c.connect(3, 2)
	c.run(200)
	if got, want := seed.node.Engine().Hello().Catalog, c.rigs[1].node.Engine().Hello().Catalog; got != want || seed.health() != healthy {
		t.Errorf("the seed has the catalog of %d, the others that of %d: %s", got, want, seed.health())
	}
}

func TestLoneSeedAnswersRequestsThatCameDuringItsWait(t *testing.T) {
	c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
	c.add(asSeed)
	r := c.rigs[0]
	r.open(1, `"headers":true,"no_responders":true`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S"}`)
	c.run(seedWaitTicks + 5)
	if got := r.read(1); !strings.Contains(got, `"did_create":true`) || r.health() != healthy {
		t.Errorf("%s: %s", r.health(), got)
	}
}

func TestNewServerEndsTheWaitOfASeed(t *testing.T) {
	c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
	c.add(asSeed)
	c.add(func(config *engine.Config) { config.Cluster.Expected = 2 })
	c.connect(0, 1)
	c.run(seedWaitTicks / 2)
	if first, second := c.rigs[0].node.Engine().Hello(), c.rigs[1].node.Engine().Hello(); first.Catalog == 0 || first.Catalog != second.Catalog {
		t.Errorf("the servers have the catalogs of %d and %d", first.Catalog, second.Catalog)
	}
}

// TestSeedThatMetItsClusterTooLateIsUnhealthy also checks that nobody is told to give up the data of the others.
func TestSeedThatMetItsClusterTooLateIsUnhealthy(t *testing.T) {
	c := withWipedSeed(t)
	seed := c.rigs[3]
	seed.logged = func(line event.LogLine) {
		if strings.Contains(line.Text, "belongs to another JetStream cluster") {
			t.Errorf("the seed blames the others: %s", line.Text)
		}
	}
	c.run(seedWaitTicks + 20)
	c.expect(3, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"created"`)
	c.connect(3, 1)
	c.connect(3, 2)
	c.run(100)
	if got := seed.health(); !strings.Contains(got, `"kind":"split"`) || !strings.Contains(got, "n2, n3") {
		t.Errorf("the seed reports %s", got)
	}
	for _, r := range c.rigs[1:3] {
		if got := r.health(); got != healthy {
			t.Errorf("a server of the cluster reports %s", got)
		}
	}
}
