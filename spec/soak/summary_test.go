//go:build unix

package soak

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// scriptWithoutWork returns a directory with a copy of .ci/soak, in which each part passes at once unless the variable FAILING names it.
func scriptWithoutWork(t *testing.T) string {
	files := fstest.MapFS{"git": {Data: []byte("#!/bin/sh\necho 1234abcd\n"), Mode: 0o755}}
	for _, program := range []string{"node", "npm", "chromium", "promtool", "wine", "wineserver"} {
		files[program] = &fstest.MapFile{Data: []byte("#!/bin/sh\n"), Mode: 0o755}
	}
	for _, name := range []string{".ci/soak", ".ci/steps"} {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = &fstest.MapFile{Data: text, Mode: 0o755}
	}
	before, after, found := strings.Cut(string(files[".ci/soak"].Data), `(set -e; "$part")`)
	if !found {
		t.Fatal(".ci/soak starts its parts in another way; adapt this test")
	}
	files[".ci/soak"].Data = []byte(before + `declare -F "$part" >/dev/null && [ "$part" != "$FAILING" ]` + after)

	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestTheShortSoakPassesOnlyInOneWholeRun(t *testing.T) {
	dir := scriptWithoutWork(t)

	// The runs follow each other on one commit.
	for i, run := range []struct {
		short, parts, failing string
		wine                  string
		passes                bool
		want                  string
		notRun                int
	}{
		{short: "1", passes: true, want: "the short soak has passed"},
		{parts: "race", passes: true, want: "== full soak of 1234abcd", notRun: 13},
		{short: "1", parts: "fuzz", want: "has left out: tests upgrades", notRun: 13},
		{parts: "apps", passes: true, want: "race        passed", notRun: 12},
		{short: "1", failing: "windows", want: "make soak SHORT=1 SEED=7 PARTS='windows'"},
		{short: "1", parts: "windows", want: "the short soak has not passed", notRun: 13},
		{short: "1", wine: "absent-wine", want: "needs the program absent-wine"},
		{short: "0", want: "SHORT is 1 or empty"},
	} {
		script := exec.Command("bash", append([]string{filepath.Join(dir, ".ci/soak")}, strings.Fields(run.parts)...)...)
		script.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "SEED=7", "DURATION=", "SHORT="+run.short, "FAILING="+run.failing)
		script.Env = append(script.Env, "WINE="+run.wine, "WINESERVER=")
		output, err := script.CombinedOutput()
		if (err == nil) != run.passes || !strings.Contains(string(output), run.want) || strings.Count(string(output), "not run") != run.notRun {
			t.Errorf("run %d: want %+v, got the error %v and:\n%s", i, run, err, output)
		}
	}
}
