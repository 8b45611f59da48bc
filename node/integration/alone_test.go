package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node"
	"weir/node/engine"
	"weir/node/event"
)

// aloneAgain restarts a cluster member with a standalone configuration.
func (c *cluster) aloneAgain(i int) error {
	r := c.rigs[i]
	r.config.Boot++
	r.config.Cluster = engine.Cluster{}
	r.written, r.ops = nil, nil
	clear(r.out)
	if err := r.node.Storage().Close(); err != nil {
		c.t.Fatal(err)
	}
	env := node.Env{Clock: (*rigClock)(r), Network: (*rigNetwork)(r), Worker: (*rigWorker)(r), Disk: r.disk, Log: func(event.LogLine) {}}
	var err error
	r.node, err = node.New(env, node.Config{Engine: r.config, Storage: r.storage, Dir: "data"})
	return err
}

// TestClusterBecomesOneServer removes the other servers of a cluster, and starts the last one without the cluster.
func TestClusterBecomesOneServer(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	if got := c.as("app", 0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["S.>"],"num_replicas":3}`); !strings.Contains(got, `"did_create":true`) {
		t.Fatal(got)
	}
	for i := range 10 {
		if got := c.as("app", 0, "S.x", fmt.Sprint(i)); !strings.Contains(got, `"seq"`) {
			t.Fatal(got)
		}
	}
	for _, gone := range []string{"n3", "n2"} {
		if got := c.as("sys", 0, "$JS.API.SERVER.REMOVE", fmt.Sprintf(`{"peer":%q}`, gone)); !strings.Contains(got, `"success":true`) {
			t.Fatalf("remove: %s", got)
		}
		c.run(200)
	}
	for i := range 3 {
		c.kill(i)
	}
	if err := c.aloneAgain(0); err != nil {
		t.Fatal(err)
	}
	c.down[0] = false
	c.run(10)
	if !c.rigs[0].node.Engine().Ready() {
		t.Fatal("the server is not ready")
	}
	if got := c.as("app", 0, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, `"messages":10`) {
		t.Errorf("info: %s", got)
	}
	if got := c.as("app", 0, "S.x", "more"); !strings.Contains(got, `"seq":11`) {
		t.Errorf("publish: %s", got)
	}
}

// TestServerOfAClusterDoesNotServeAlone starts a server standalone while its catalog still has other voters. It must not serve, as it would
// wait for them forever.
func TestServerOfAClusterDoesNotServeAlone(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	for i := range 3 {
		c.kill(i)
	}
	if err := c.aloneAgain(0); err == nil || !strings.Contains(err.Error(), "belongs to a cluster") {
		t.Fatalf("the server starts, with %v", err)
	}
}
