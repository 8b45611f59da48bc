package compat

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// offered are the packages of which everything exported is offered. So are the types that their declarations mention, with their
// fields, methods and constants. CONTRIBUTING.md has the same list.
//
// Releases up to 0.4.0 also offered the parts of a server, such as node/host and node/engine. Their records keep those names working, and
// no later record adds to them.
var offered = []string{
	"linearizability/check", "linearizability/history", "linearizability/models", "linearizability/seqlin", "linearizability/witness",
	"node/embedded",
	"sim", "sim/plan", "sim/weirtest", "sim/weirtest/faultgen",
}

func TestOfferedPackagesAreCompatibleWithEveryRelease(t *testing.T) {
	m := load(t, "../..")
	if release := os.Getenv("RECORD_RELEASE"); release != "" {
		dir := filepath.Join("testdata", release)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "api.txt"), []byte(m.record(offered).String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob("testdata/*/api.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is recorded in testdata: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, broken := range m.breaks(Parse(string(text))) {
			t.Errorf("%s: %s", file, broken)
		}
	}
	if t.Failed() {
		t.Log("programs rely on these: keep the old name or signature beside the new one, and mark it Deprecated")
	}

	// One parameter of an inner type would offer that type for good, with all its fields and methods.
	t.Run("no part of the server is offered through a type", func(t *testing.T) {
		for _, name := range slices.Sorted(maps.Keys(m.record(offered))) {
			dir, _, _ := strings.Cut(name, ".")
			if !slices.Contains(offered, dir) && !strings.HasPrefix(dir, "sim/") {
				t.Errorf("an offered package mentions %s; declare a type for that purpose in the offered package", name)
			}
		}
	})
}
