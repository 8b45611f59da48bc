//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weir/cmd/internal/servertest/drill"
	"weir/cmd/internal/servertest/testbed"
	"weir/sim/plants"
	"weir/spec/soak"
)

// docs/internals/fault-injection.md lists these tests together with the controls of the other commands.

func TestTortureAndAppsFailAgainstPlantedServers(t *testing.T) {
	soak.Only(t, soak.Builds)
	binary := buildWithPlants(t)

	torture := fmt.Sprintf("torture --duration 5s --seed 1 --netns off --port %d", must(testbed.FreePorts())(t))
	for name, c := range map[string]struct{ plant, untilBinary string }{
		"torture": {plant: "ack-without-storing", untilBinary: torture + " --faults step-down --binary"},
		"hostile": {plant: "ack-without-storing", untilBinary: torture + " --hostile --nodes 1 --binary"},
		// With a gap in its streams, this drill would give up before its first outage.
		"apps": {plant: "tail-lost", untilBinary: "drill apps --outages step-down --rounds 1 --peer none --server"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(plants.Variable, c.plant)
			out, code := command(t, append(strings.Fields(c.untilBinary), binary, "--dir", t.TempDir())...)

			// Torture prints only its first violations, which may all be reads that have missed a lost message.
			reportsLoss := strings.Contains(out, "lost message") || strings.Contains(out, "stale read")
			// If the bug takes the object or the keys that an application reads, the drill ends before it checks its streams.
			reportsLoss = reportsLoss || strings.Contains(out, "object not found") || strings.Contains(out, "the list lacks keys")
			if code != 1 || !reportsLoss {
				t.Errorf("exit code %d, want 1 and a lost message:\n%s", code, out)
			}
		})
	}
}

// sabotagedServer returns the options of a drill whose servers each run a shell command before they start. In that command, $config is the
// server's configuration file.
func sabotagedServer(t *testing.T, sabotage string) drill.Options {
	script := filepath.Join(t.TempDir(), "weir")
	text := fmt.Appendf(nil, "#!/bin/sh\nconfig=$2\n%s\nexec %q \"$@\"\n", sabotage, os.Args[0])
	if err := os.WriteFile(script, text, 0o755); err != nil {
		t.Fatal(err)
	}
	return drill.Options{Binary: script, Env: []string{asCommand + "=1"}, Rounds: 1, Clients: 1, Dir: t.TempDir(), Out: t.Output()}
}

func expectWrong(t *testing.T, report *drill.Report, want string) {
	t.Helper()
	if !strings.Contains(strings.Join(report.Wrong, "\n"), want) {
		t.Errorf("the report lacks %q:\n%s", want, report)
	}
}

func TestDrillFoundFailsIfServersStayApart(t *testing.T) {
	soak.Only(t, soak.Ports)
	options := sabotagedServer(t, `sed -i.whole '/^cluster {/,/^}/d' "$config"`)
	report := must(drill.Found(t.Context(), drill.FoundOptions{Options: options, Shapes: []string{drill.Ring}}))(t)
	expectWrong(t, report, "not a member of a JetStream cluster")
}

func TestDrillMachinesFailsIfAMachineIsNeeded(t *testing.T) {
	soak.Only(t, soak.Elections)
	options := sabotagedServer(t, `sed -i.whole /unique_tag/d "$config"`)
	expectWrong(t, must(drill.Machines(t.Context(), options))(t), "there is no answer from")
}

func TestDrillCatchUpFailsIfAServerFetchesEverything(t *testing.T) {
	soak.Only(t, soak.Elections)
	options := sabotagedServer(t, `case $config in */n3/weir.conf) rm -rf "${config%/*}/data" ;; esac`)
	report := must(drill.CatchUp(t.Context(), drill.CatchUpOptions{Options: options, Kind: "limited", Megabytes: 64}))(t)
	expectWrong(t, report, "n3 missed 20 MiB and received")
}
