package compat

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// apiList has the names that releases have offered.
const apiList = "testdata/api.txt"

// offered are the packages of which everything exported is offered. CONTRIBUTING.md has the same list. Of sim and sim/plan, only the names
// in apiList are offered, and a release adds none.
var offered = []string{
	"linearizability/check", "linearizability/history", "linearizability/models", "linearizability/seqlin", "linearizability/witness",
	"node/embedded",
	"sim/weirtest", "sim/weirtest/faultgen",
}

func TestOfferedPackagesAreCompatibleWithTheLastRelease(t *testing.T) {
	m := load(t, "../..")
	text, err := os.ReadFile(apiList)
	if err != nil || len(text) == 0 {
		t.Fatalf("no release is recorded in %s: %v", apiList, err)
	}
	recorded := Parse(string(text))
	current := m.describe(recorded)
	for _, broken := range Breaks(recorded, current) {
		t.Error(broken)
	}
	if t.Failed() {
		t.Log(Remedy)
	}

	// One parameter of an inner type would offer that type too, with all its fields and methods.
	t.Run("no private package is offered through a type", func(t *testing.T) {
		for _, name := range slices.Sorted(maps.Keys(m.record(offered))) {
			dir, _, _ := strings.Cut(name, ".")
			if !slices.Contains(offered, dir) {
				t.Errorf("an offered package mentions %s; declare a type for that purpose in the offered package", name)
			}
		}
	})

	if os.Getenv("RECORD_RELEASE") == "" || t.Failed() {
		return
	}
	list, err := Record(recorded, current, m.record(offered))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(apiList, []byte(list.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
