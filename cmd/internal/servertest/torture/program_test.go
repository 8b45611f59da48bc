//go:build unix

package torture

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/serve"
	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/testbed/nemesis"
	"weir/spec/soak"
)

// survived is the exit code of a program once it has noticed its fault and reconnected.
const survived = 7

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == "server":
		os.Exit(serve.Run(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == "program":
		_, err := nats.Connect(os.Getenv("NATS_URL"), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1),
			nats.ReconnectWait(10*time.Millisecond), nats.ReconnectHandler(func(*nats.Conn) { os.Exit(survived) }))
		if err == nil {
			time.Sleep(2 * time.Minute)
		}
		os.Exit(1)
	case len(os.Args) > 1 && os.Args[1] == "shop":
		os.Exit(useShopAccount())
	}
	m.Run()
}

func TestProgramMeetsFaultsAndDecidesTheExitCode(t *testing.T) {
	soak.Only(t, soak.Elections)
	port, err := testbed.FreePorts()
	if err != nil {
		t.Fatal(err)
	}
	code, err := RunProgram(t.Context(), ProgramOptions{
		Program: []string{os.Args[0], "program"}, Duration: time.Hour, Out: t.Output(),
		Cluster: testbed.Options{Nodes: 1, Dir: t.TempDir(), Network: "off", Port: port, Command: []string{os.Args[0], "server"}},
		Nemesis: nemesis.Options{Faults: []string{"kill-leader"}, Quiet: time.Second, Hold: 10 * time.Millisecond},
	})
	if code != survived || err != nil {
		t.Errorf("exit code %d, error %v; want %d", code, err, survived)
	}
}

func TestAProgramThatMeetsNoFaultPassesOnlyIfNoneWasAskedFor(t *testing.T) {
	for _, c := range []struct {
		fault, script string
		expired       bool
		want          int
		gap           string
	}{
		{fault: "kill-leader", script: "exit 0", want: 2, gap: endedEarly},
		{fault: "kill-leader", script: "exit 0", expired: true, want: 2, gap: faultsMissed},
		{fault: "kill-leader", script: "exit 7", want: 7},
		{fault: "none", script: "exit 0", want: 0},
	} {
		duration := time.Hour
		if c.expired {
			duration = 0
		}
		var out strings.Builder
		code, err := RunProgram(t.Context(), ProgramOptions{
			Program: []string{"sh", "-c", c.script}, Duration: duration, Out: &out,
			Cluster: testbed.Options{Nodes: 1, Dir: t.TempDir(), Network: "off", Port: freePorts(t), Command: []string{os.Args[0], "server"}},
			Nemesis: nemesis.Options{Faults: []string{c.fault}, Quiet: time.Hour, Hold: time.Second},
		})
		if _, gap, _ := strings.Cut(out.String(), "not checked: "); code != c.want || err != nil || strings.TrimSpace(gap) != c.gap {
			t.Errorf("%+v: exit code %d, error %v:\n%s", c, code, err, &out)
		}
	}
}
