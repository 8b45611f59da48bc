//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weir/cmd/internal/servertest/drill"
	"weir/model/rules"
	"weir/sim/plants"
	"weir/spec/soak"
)

// TestDrillsFailAgainstPlantedServers runs every drill that stores messages against servers that lose some. The tests of package judge
// have the same losses without processes.
func TestDrillsFailAgainstPlantedServers(t *testing.T) {
	soak.Only(t, soak.Builds)
	binary := buildWithPlants(t)
	previous := asPreviousRelease(t, binary)

	all := maps.Clone(drill.Drills)
	all["wipe"] = func(ctx context.Context, o drill.Options) (*drill.Report, error) {
		return drill.Wipe(ctx, drill.WipeOptions{Options: o, Megabytes: 1})
	}
	all["catchup"] = func(ctx context.Context, o drill.Options) (*drill.Report, error) {
		return drill.CatchUp(ctx, drill.CatchUpOptions{Options: o, Kind: "limited", Megabytes: 1})
	}
	all["upgrade"] = func(ctx context.Context, o drill.Options) (*drill.Report, error) {
		return drill.Upgrade(ctx, drill.UpgradeOptions{Options: o, Previous: previous})
	}
	all["leaf"] = func(ctx context.Context, o drill.Options) (*drill.Report, error) {
		return drill.Leaf(ctx, drill.LeafOptions{Options: o, Nodes: 1, Cuts: 1, Duration: 15 * time.Second})
	}
	all["mqtt"] = func(ctx context.Context, o drill.Options) (*drill.Report, error) {
		o.Clients = 300
		return drill.MQTT(ctx, o)
	}

	for name, run := range all {
		wants := map[string][]string{
			"ack-without-storing": {"lost message ("},
			"tail-lost":           {"lost message (", "sequence used twice ("},
		}
		if name == "mqtt" {
			wants["ack-without-storing"] = append(wants["ack-without-storing"], "lost delivery (")
		}

		for plant, classes := range wants {
			t.Run(name+"/"+plant, func(t *testing.T) {
				t.Parallel()
				report, err := run(t.Context(), drill.Options{
					Binary: binary, Env: []string{plants.Variable + "=" + plant}, Rounds: 1, Clients: 2, Dir: t.TempDir(), Out: t.Output(),
				})
				if err != nil {
					t.Fatal(report, err)
				}
				for _, class := range classes {
					if !strings.Contains(strings.Join(report.Wrong, "\n"), class) {
						t.Errorf("the report lacks %q:\n%s", class, report)
					}
				}
			})
		}
	}
}

// buildWithPlants returns a binary of weir in which plants.Variable switches plants on.
func buildWithPlants(t *testing.T) string {
	const root = "../.."
	sources, err := plants.Overlay(func(name string) (string, error) {
		text, err := os.ReadFile(filepath.Join(root, name))
		return string(text), err
	})
	if err != nil {
		t.Fatal(err)
	}

	dir, replace := t.TempDir(), map[string]string{}
	for name, text := range sources {
		replace[name] = filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(replace[name], []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "weir")
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err := errors.Join(err, os.WriteFile(overlay, text, 0o644)); err != nil {
		t.Fatal(err)
	}

	build := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlay, "-o", binary, "./cmd/weir")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

// asPreviousRelease returns a script that passes a binary off as the previous release.
func asPreviousRelease(t *testing.T, binary string) string {
	const script = `#!/bin/sh
[ "$1" = -v ] && exec echo "cluster versions %[1]d to %[1]d"
exec %[2]q --hold_version %[1]d "$@"
`
	file := filepath.Join(t.TempDir(), "previous")
	if err := os.WriteFile(file, fmt.Appendf(nil, script, rules.Previous, binary), 0o755); err != nil {
		t.Fatal(err)
	}
	return file
}
