package volatile

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"
)

// The script behind `make power-cut` runs here with a few lines of shell in place of `weir check`.
func TestExitCodesOfTheScript(t *testing.T) {
	for _, c := range []struct {
		name, check string
		runs, code  int
	}{
		{"only others lose", `case "$*" in */weir/report.html* | */weir-2m/*) echo No violation ;; *) echo Violations:; exit 1 ;; esac`, 5, 0},
		{"Weir loses with sync_interval", `case "$*" in */weir-2m/*) echo Violations:; exit 1 ;; *) echo No violation ;; esac`, 5, 1},
		{"Weir loses", `echo Violations:; exit 1`, 5, 1},
		{"wrong flag", `exit 1`, 5, 2},
		{"interrupted", `kill -INT $PPID; echo No violation`, 1, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			// A background job ignores interrupts, and so would the script, unless this process handles them.
			ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
			defer stop()

			dir := t.TempDir()
			weir := filepath.Join(dir, "check")
			if err := os.WriteFile(weir, []byte("#!/bin/sh\necho a check runs >&2\n"+c.check), 0o755); err != nil {
				t.Fatal(err)
			}
			script := exec.CommandContext(ctx, "../power-cut", weir, "true")
			script.Env = append(os.Environ(), "POWER_CUT_DIR="+dir)
			out, err := script.CombinedOutput()
			if script.ProcessState.ExitCode() != c.code || strings.Count(string(out), "a check runs") != c.runs {
				t.Errorf("the result is %v, want exit code %d after %d checks:\n%s", err, c.code, c.runs, out)
			}
		})
	}
}
