package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"weir/cmd/internal/servertest/check/faults"
	"weir/cmd/internal/servertest/testbed"
	"weir/spec/soak"
)

// TestCheckFailsOnlyAServerThatDoesNotSync runs two rows of `make power-cut` that are about Weir.
func TestCheckFailsOnlyAServerThatDoesNotSync(t *testing.T) {
	soak.Only(t, soak.Ports)
	for _, c := range []struct {
		option   string
		wantCode int
		want     string
	}{
		{option: "unsafe_ack_before_sync", wantCode: 1, want: "lost message ("},
		{option: "sync_interval", wantCode: 0, want: "cut the power"},
	} {
		dir := t.TempDir()
		address := fmt.Sprint("127.0.0.1:", must(testbed.FreePorts())(t))
		config := fmt.Appendf(nil, "listen: %q\njetstream { store_dir: %q, %s: 2m }\n", address, dir+"/data", c.option)
		if err := os.WriteFile(dir+"/server.conf", config, 0o600); err != nil {
			t.Fatal(err)
		}

		out, code := command(t, "check", "--server", address, "--start", os.Args[0], "--start-dir", dir,
			"--power-cut", "--duration", "6s", "--every", "3s", "--hold", "100ms", "--html", dir+"/report.html")
		if code != c.wantCode || !strings.Contains(out, c.want) {
			t.Errorf("with %s: exit code %d, want %d and %q:\n%s", c.option, code, c.wantCode, c.want, out)
		}
	}
}

func TestPowerCutOfARunningWeirIsRefused(t *testing.T) {
	s := startServer(t, t.TempDir())
	if out, code := command(t, "check", "--server", s.url, "--power-cut"); code != 2 || !strings.Contains(out, "add --start") {
		t.Errorf("exit code %d, want 2 and a refusal:\n%s", code, out)
	}

	servers := []faults.Server{{Name: "another make", Address: strings.TrimPrefix(s.url, "nats://"), OnlyAppends: true}}
	prepared := must(faults.Prepare(faults.Options{PowerCut: true}, servers))(t)
	if caveat := prepared[0].Caveat; !strings.Contains(caveat, "could not undo overwrites") {
		t.Errorf("the caveat is %q", caveat)
	}
}
