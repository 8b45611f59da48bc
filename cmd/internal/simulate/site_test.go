package simulate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weir/sim/explorer"
	"weir/spec/gate"
)

func TestInstalledSiteIsFoundFromTheBinary(t *testing.T) {
	for site, want := range map[string]bool{"bin/site": true, "share/weir/site": true, "site": false} {
		root := t.TempDir()
		files := map[string][]byte{explorer.SimulatorFile: []byte("code"), explorer.StarterFile: []byte("starter")}
		if err := writeSite(filepath.Join(root, site), files); err != nil {
			t.Fatal(err)
		}
		code, starter, found := installedSimulator(filepath.Join(root, "bin", "weir"))
		if found != want || found && string(code)+string(starter) != "codestarter" {
			t.Errorf("%s: found %v: %q and %q", site, found, code, starter)
		}
	}
}

func TestSweepWritesPageAndTraceOfOneSeed(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	dir := t.TempDir()
	o := Options{HTML: filepath.Join(dir, "run.html"), Trace: filepath.Join(dir, "run.txt"), Seeds: 2, From: 3}
	var out strings.Builder
	if code := Main(o, &out); code != 0 || !strings.HasSuffix(out.String(), "2 passed, 0 failed\n") {
		t.Fatalf("exit code %d: %s", code, &out)
	}
	if page, err := os.ReadFile(o.HTML); !strings.Contains(string(page), "<title>Weir, seed 3") {
		t.Errorf("there is no page of the first seed (%v)", err)
	}
	if trace, err := os.ReadFile(o.Trace); len(trace) == 0 {
		t.Errorf("there is no trace (%v)", err)
	}
}
