//go:build unix

package cluster

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/node/config"
	"weir/node/config/syntax"
)

// TestConfigurationsAreValid reads what the servers of a local cluster are given.
func TestConfigurationsAreValid(t *testing.T) {
	o := Options{Nodes: 5, Dir: filepath.Join(t.TempDir(), `a "strange" name`), Port: 4222, ClusterPort: 6222, HTTPPort: 8222}
	cluster, err := configure(o, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range cluster.Servers {
		tree, err := parseFile(s.ConfigFile())
		if err != nil {
			t.Fatal(err)
		}
		c := config.Default()
		warnings, err := c.Apply(tree)
		if err != nil || len(warnings) > 0 {
			t.Fatal(err, warnings)
		}
		if err := c.Check(); err != nil {
			t.Fatal(err)
		}
		if c.ServerName != testbed.ServerName(i) || c.Port != 4222+i || c.Cluster.Port != 6222+i || c.Monitoring.Port != 8222+i || len(c.Cluster.Routes) != o.Nodes ||
			c.AccountOf(testbed.AppUser) != "APP" || c.AccountOf(testbed.SystemUser) != c.SystemAccount || c.NoAuthUser != testbed.AppUser ||
			// Earlier releases have left their data there.
			c.JetStream.StoreDir != filepath.Join(o.Dir, c.ServerName) || c.Cluster.Name != "local" {
			t.Errorf("server %d has the configuration %+v", i, c)
		}
	}
	text := guide(o.Dir, cluster)
	for _, want := range []string{"n5  pid ", "nats://127.0.0.1:4226", "--replicas 3", "console at http://127.0.0.1:8222/"} {
		if !strings.Contains(text, want) {
			t.Errorf("the guide lacks %q:\n%s", want, text)
		}
	}
}

// A server with a cluster port would wait for a second server.
func TestSingleServerHasNoCluster(t *testing.T) {
	cluster, err := configure(Options{Nodes: 1, Dir: t.TempDir(), Port: 4222, ClusterPort: 6222, HTTPPort: 8222}, nil)
	if err != nil {
		t.Fatal(err)
	}
	tree, err := parseFile(cluster.Servers[0].ConfigFile())
	if err != nil || tree["cluster"] != nil {
		t.Errorf("the configuration is %v: %v", tree, err)
	}
	if text := guide("", cluster); strings.Contains(text, "6222") {
		t.Errorf("the guide names a port on which nothing listens:\n%s", text)
	}
}

func TestNumberOfServersIsBounded(t *testing.T) {
	for _, n := range []int{-1, 0, NodesMax + 1} {
		if err := Run(Options{Nodes: n, Dir: t.TempDir()}); err == nil {
			t.Errorf("%d servers are taken", n)
		}
	}
}

func TestOnlyTheRoutineLinesOfAStartAreLeftOut(t *testing.T) {
	var out strings.Builder
	p := &prefixer{name: "n1", out: log.New(&out, "", 0), quietUntil: time.Now().Add(time.Hour)}
	fmt.Fprint(p, "1 [INF] Starting\n2 [WRN] No TLS\n3 [INF] Server is ready\n4 [INF] New leader\n")
	if want := "n1 | 2 [WRN] No TLS\nn1 | 3 [INF] Server is ready\nn1 | 4 [INF] New leader\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func parseFile(file string) (map[string]any, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return syntax.Parse(file, string(text), syntax.Host{})
}
