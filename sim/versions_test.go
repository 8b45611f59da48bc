package sim

import (
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/gate"
)

// TestMixedVersions runs seeds whose servers change their binaries; `weir sim --nodes 3 --profile mixed` runs more. Some of them have to end
// raised and some not, or the profile tests less than it says.
func TestMixedVersions(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for _, nodes := range []int{1, 3} {
		var formats []string
		for seed := uint64(0); len(formats) < 2; seed++ {
			if seed == 20 {
				t.Fatalf("all runs on %d nodes end with %q", nodes, formats)
			}
			var w *world.World
			p := plan.Generate(seed, plan.Options{Nodes: nodes, Profile: "mixed"})
			r := Run(p, Options{Watch: func(started *world.World, _ *trace.Trace) { w = started }})
			if r.Class() != "" {
				t.Fatalf("seed %d on %d nodes: %s: %s", seed, nodes, r.Class(), r.Findings[0].Detail)
			}
			text, err := vfs.ReadFile(w.Disk(0).Crash(memfs.KeepAll, 0), world.Dir+"/format")
			if err != nil {
				t.Fatal(err)
			}
			format, _, _ := strings.Cut(strings.TrimSpace(string(text)), ",")
			if !slices.Contains(formats, format) {
				formats = append(formats, format)
			}
		}
	}
}
