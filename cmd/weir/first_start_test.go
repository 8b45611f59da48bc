//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	reference "github.com/nats-io/nats-server/v2/server"

	"weir/model/rules"
)

// The log lines of an upgrade, and the one that ends both an upgrade and a first start.
const (
	raisingLine = "Raising the cluster version"
	formatLine  = "earlier releases no longer start on it"
)

var activeLine = fmt.Sprintf("Cluster version %d is active", rules.Latest)

func TestFirstStartLogsNoUpgrade(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *leafServer{
		"single": func(t *testing.T) *leafServer { return startLeafServer(t, true, "jetstream {}") },
		"clustered": func(t *testing.T) *leafServer {
			const config = "server_name: %s, jetstream {}, cluster { name: C, " + anyPort + ", routes: [%s] }"
			seed := startLeafServer(t, true, config, "n0", "")
			startLeafServer(t, true, config, "n1", fmt.Sprintf(`"nats://127.0.0.1:%d"`, seed.port("cluster")))
			return seed
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t).weir
			s.await(activeLine)
			if log := s.log.String(); strings.Contains(log, raisingLine) || strings.Contains(log, formatLine) {
				t.Error("the log speaks of an upgrade")
			}
		})
	}
}

func TestUpgradeLogsThatThereIsNoWayBack(t *testing.T) {
	dir := t.TempDir()
	pinned := startServer(t, dir, "--hold_version", fmt.Sprint(int(rules.Previous)))
	must(pinned.connect().Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), patience))(t)
	pinned.end(syscall.SIGTERM)

	startServer(t, dir).await(formatLine)
}

func TestAdoptionCanBeRehearsedWithFlagsAlone(t *testing.T) {
	dir := t.TempDir()
	old := must(reference.NewServer(&reference.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: dir}))(t)
	old.Start()
	t.Cleanup(old.Shutdown)
	if !old.ReadyForConnections(patience) {
		t.Fatal("the reference server does not start")
	}
	nc := must(dial(old.ClientURL()))(t)
	must(nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), patience))(t)
	nc.Close()
	old.Shutdown()
	old.WaitForShutdown()

	for _, c := range []struct {
		flags string
		code  int
		want  string
	}{
		{flags: "-t --adopt -js", want: "a start would adopt 1 streams of nats-server in " + filepath.Join(dir, "jetstream")},
		{flags: "-t --adopt", want: "a start would adopt 1 streams"},
		{flags: "-t -js", code: 1, want: "must specify [-c, --config]"},
	} {
		out, code := command(t, append(strings.Fields(c.flags), "-sd", dir)...)
		if code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("weir %s: exit code %d, want %d and %q:\n%s", c.flags, code, c.code, c.want, out)
		}
	}
}
