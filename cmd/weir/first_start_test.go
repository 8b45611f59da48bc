//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"weir/model/rules"
	"weir/spec/natsserver"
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
	old := natsserver.Start(t, natsserver.Options{JetStream: true, StoreDir: dir})
	nc := must(dial(old.URL()))(t)
	must(nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), patience))(t)
	nc.Close()
	noError(t, old.Stop())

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
