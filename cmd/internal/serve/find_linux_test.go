package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFindServer searches an imitation of /proc, and sends no signal.
func TestFindServer(t *testing.T) {
	const weir, host, container = "/usr/bin/weir", 1, 2
	proc := t.TempDir()
	add := func(pid int, executable string, namespace int, commandLine string) {
		dir := filepath.Join(proc, fmt.Sprint(pid))
		err := errors.Join(
			os.MkdirAll(dir+"/ns", 0o700),
			os.Symlink(executable, dir+"/exe"),
			os.Symlink(fmt.Sprintf("pid:[%d]", namespace), dir+"/ns/pid"),
			os.WriteFile(dir+"/cmdline", []byte(strings.ReplaceAll(commandLine+" ", " ", "\x00")), 0o600),
		)
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want string) {
		t.Helper()
		if got := fmt.Sprint(findServer(proc)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	expect("cannot search")

	add(10, weir, host, "weir --signal reload")
	if err := os.Symlink("10", proc+"/self"); err != nil {
		t.Fatal(err)
	}
	add(11, weir, host, "weir serve -sl reopen")
	add(12, weir, host, "weir backup dir")
	add(13, weir, host, "weir -t -c a.conf")
	add(14, weir, container, "weir -js")
	add(15, "/opt/weir", host, "weir -js")
	expect("found no server that runs /usr/bin/weir")

	add(20, weir+" (deleted)", host, "nats-server -c a.conf")
	expect("20 <nil>")

	add(21, weir, host, "weir")
	add(22, weir, host, "weir serve -js")
	expect("several servers, with the process ids [20 21 22]")
}
