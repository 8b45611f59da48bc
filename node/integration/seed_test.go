package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

// aloneTicks is how long the seeds of these tests are left alone: many election timeouts.
const aloneTicks = 600

// asSeed configures a server without routes.
func asSeed(config *engine.Config) { config.Cluster.Expected = 1 }

// withRoute configures a server with a route to one other.
func withRoute(config *engine.Config) { config.Cluster.Expected = 2 }

func withoutJetStream(config *engine.Config) { config.JetStream.Enabled = false }

// expectWaitingSeed checks that a server has no catalog, and says what an operator can do about it.
func expectWaitingSeed(t *testing.T, seed *rig) {
	t.Helper()
	e := seed.node.Engine()
	awaited := e.View().Majority().Awaited
	if e.Hello().Catalog != 0 || seed.health() == healthy || !strings.Contains(awaited, "without the cluster block") {
		t.Errorf("the seed has the catalog of %d, waits for %q, and reports %s", e.Hello().Catalog, awaited, seed.health())
	}
}

func TestWipedSeedWaitsForItsCluster(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.kill(0)
	c.add(func(config *engine.Config) {
		asSeed(config)
		config.ServerName = "n1"
	})
	seed := c.rigs[3]
	c.run(aloneTicks)
	expectWaitingSeed(t, seed)

	c.connect(3, 1)
	c.connect(3, 2)
	c.run(200)
	if got, want := seed.node.Engine().Hello().Catalog, c.rigs[1].node.Engine().Hello().Catalog; got != want || seed.health() != healthy {
		t.Errorf("the seed has the catalog of %d, the others that of %d: %s", got, want, seed.health())
	}
}

func TestOnlyAServerWithJetStreamEndsTheWaitOfASeed(t *testing.T) {
	c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
	c.add(asSeed)
	c.add(withoutJetStream)
	c.connect(0, 1)
	c.run(aloneTicks)
	expectWaitingSeed(t, c.rigs[0])

	c.add(withRoute)
	c.connect(2, 0)
	c.connect(2, 1)
	c.run(40)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":2}`, `"did_create":true`)
}

func TestOnlyServerWithJetStreamFoundsItsClusterIfItHasARoute(t *testing.T) {
	c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
	c.add(withRoute)
	c.add(withoutJetStream)
	c.connect(0, 1)
	c.run(40)
	c.expect(1, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"did_create":true`)
}

func TestClusterOfOneRestartsAlone(t *testing.T) {
	c := newCluster(t, 1)
	c.create("S", 1)
	c.expect(0, "S", "x", `"seq":1}`)
	clear(c.rigs[0].out)
	c.restart(0)
	c.run(100)
	c.expect(0, "S", "x", `"seq":2}`)
}

// A package starts a server before its configuration is in place, and so gives a reinstalled seed a catalog of its own.
func TestSeedGivesUpTheUnusedCatalogOfAStartWithoutACluster(t *testing.T) {
	for _, hasStream := range []bool{false, true} {
		c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
		c.add(func(config *engine.Config) { config.Cluster = engine.Cluster{} })
		if hasStream {
			c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"created"`)
		}

		seed := c.rigs[0]
		seed.config.Cluster = engine.Cluster{Name: "C", Expected: 1}
		clear(seed.out)
		seed.restart()
		if unused := seed.node.Engine().Unused(); unused == hasStream {
			t.Errorf("the seed has a stream: %v; its catalog counts as unused: %v", hasStream, unused)
		}
	}
}
