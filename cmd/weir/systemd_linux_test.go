package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSystemdLearnsOutcomes(t *testing.T) {
	dir := t.TempDir()
	manager := must(net.ListenPacket("unixgram", filepath.Join(dir, "notify")))(t)
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", manager.LocalAddr().String())
	t.Setenv("WEIR_RUNTIME_DIR", dir)

	file := filepath.Join(dir, "weir.conf")
	must(0, os.WriteFile(file, []byte("server_name: a"), 0o600))(t)
	s := startServer(t, dir, "-c", file)

	must(0, manager.SetDeadline(time.Now().Add(patience)))(t)
	state := make([]byte, 100)
	if n, _, err := manager.ReadFrom(state); err != nil || string(state[:n]) != "READY=1" {
		t.Fatalf("systemd is told %q: %v", state[:n], err)
	}

	reload := func(config string, wantCode int, wantText string) {
		t.Helper()
		must(0, os.WriteFile(file, []byte(config), 0o600))(t)
		out, code := command(t, "--signal", fmt.Sprint("reload=", s.cmd.Process.Pid))
		if code != wantCode || !strings.Contains(out, wantText) {
			t.Errorf("%s: exit code %d and %q, want %d and %q", config, code, out, wantCode, wantText)
		}
	}
	reload("no_such_option: 1", 1, "no_such_option")
	reload("server_name: b", 1, "keeps its configuration")
	reload("server_name: a, max_connections: 77", 0, "")

	// A server without a socket gets the signal.
	t.Setenv("WEIR_RUNTIME_DIR", t.TempDir())
	reload("server_name: a", 0, "")
	s.await(`Trapped "hangup" signal`)
}
