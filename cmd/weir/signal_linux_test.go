package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestSignalWithoutProcessID runs a private copy of the executable, so that the search can find no server but those of this test.
func TestSignalWithoutProcessID(t *testing.T) {
	executable := filepath.Join(t.TempDir(), filepath.Base(os.Args[0]))
	// If this process wrote the file, the child of a parallel test could inherit it, and it would be too busy to run.
	if out, err := exec.Command("cp", os.Args[0], executable).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	start := func() *server {
		s := &server{t: t, dir: t.TempDir(), launch: func(cmd *exec.Cmd) error {
			cmd.Path = executable
			return cmd.Start()
		}}
		s.start()
		t.Cleanup(func() { s.end(syscall.SIGKILL) })
		return s
	}
	expect := func(args string, code int, want string) {
		t.Helper()
		cmd := exec.Command(executable, strings.Fields(args)...)
		cmd.Env = append(os.Environ(), asCommand+"=1")
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
			t.Fatalf("%s: %v, %q; want exit code %d and %q", args, err, out, code, want)
		}
	}

	expect("--signal reload", 1, "found no server")

	first := start()
	expect("--signal reload=", 1, "name the process")
	expect("can-stop "+first.http+" --signal reload", 1, "name the process")
	expect("--signal reload", 0, "")
	first.await(`Trapped "hangup" signal`)

	start()
	expect("--signal reload", 1, "found several servers")
}
