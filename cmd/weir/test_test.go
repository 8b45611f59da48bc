//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weir/spec/gate"
	"weir/spec/soak"
)

// The package apptest has the tests of the verdicts.
func TestMistakesInCallingWeirTestAreNoBugsOfTheProgram(t *testing.T) {
	for line, want := range map[string]string{
		"test":                    `put "--" before the test`,
		"test true":               `put "--" before the test`,
		"test --job 1 -- true":    "did you mean --jobs?",
		"test --jobs 0 -- true":   "at least 1",
		"test --config x -- true": "no such file",
		"test -- true":            "NO VERDICT: The test has never connected",
	} {
		if out, code := command(t, strings.Fields(line)...); code != 2 || !strings.Contains(out, want) {
			t.Errorf("weir %s: exit code %d, want 2 and %q:\n%s", line, code, want, out)
		}
	}
}

func TestTheBinaryDoesNotLinkThePackageTesting(t *testing.T) {
	gate.Only(t, "lists the imports of two programs")
	linksTesting := func(dir string) bool {
		return slices.Contains(strings.Fields(string(must(exec.Command("go", "list", "-deps", dir).Output())(t))), "testing")
	}
	if linksTesting(".") {
		t.Error("weir links the package testing; import sim/internal/testcluster in place of sim/weirtest")
	}
	if !linksTesting("../../sim/weirtest") {
		t.Error("the check does not see that weirtest links the package testing")
	}
}

// expectTypeScriptExample runs a command in a copy of examples/typescript. It has to pass, and to fail with the given lines once the worker
// lacks its header.
func expectTypeScriptExample(t *testing.T, command string, lines []string) {
	soak.Only(t, soak.Machine)
	dir := t.TempDir()
	run := func(script string, want int) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `weir() { `+asCommand+`=1 "$0" "$@"; }; `+script, must(os.Executable())(t))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "EXAMPLE="+must(filepath.Abs("../../examples/typescript"))(t), "NODE_COMPILE_CACHE="+dir+"/cache")
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want {
			t.Fatalf("%s: %v, want the exit code %d:\n%s", script, err, want, out)
		}
		t.Logf("%s\n%s", script, out)
		return string(out)
	}

	// npm refuses a Node.js that is older than package.json demands.
	run(`cp "$EXAMPLE"/*.ts "$EXAMPLE"/*.json . && npm install --engine-strict --ignore-scripts --no-audit --no-fund && npm run check`, 0)
	run(`grep -v '"Weir-Once"' "$EXAMPLE"/worker.ts >worker.ts`, 0)
	expectLines(t, command, run(command, 1), lines)

	replay := strings.Replace(command, "weir test", "weir test --replay weir-failure.json", 1)
	run(replay, 1)
	run(`cp "$EXAMPLE"/worker.ts . && `+replay, 0)
	run(command, 0)
}
