package compat

import (
	"os"
	"path/filepath"
	"testing"
)

// offered are the packages of which everything exported is offered. So are the types that their declarations mention, with their
// fields, methods and constants. CONTRIBUTING.md has the same list.
var offered = []string{
	"disk/osfs",
	"linearizability/check", "linearizability/history", "linearizability/models", "linearizability/seqlin", "linearizability/witness",
	"model/jsapi",
	"node", "node/auth", "node/embedded", "node/engine", "node/host",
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
}
