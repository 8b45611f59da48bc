//go:build unix

package apptest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"weir/spec/gate"
	"weir/spec/soak"
)

// optionsFor returns the options for one of the programs. They leave out holds, which wait for seconds.
func optionsFor(t *testing.T, test string) Options {
	gate.Only(t, "starts dozens of processes")
	return Options{
		Test: append([]string{os.Args[0]}, strings.Fields(test)...), Jobs: 2, Runs: 200, Times: 2, Faults: []string{lose, crash},
		Save: filepath.Join(t.TempDir(), "failure.json"), Timeout: hangTime,
	}
}

func service(arguments string) []string { return []string{fmt.Sprintf("%q %s", os.Args[0], arguments)} }

func writeFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// expect runs the command, and expects an exit code, and some texts in the output or in the error.
func expect(t *testing.T, o Options, code int, texts ...string) string {
	t.Helper()
	var out strings.Builder
	o.Out = &out
	got, err := Run(t.Context(), o)
	if err != nil {
		fmt.Fprintln(&out, "error:", err)
	}
	if got != code {
		t.Fatalf("the exit code is %d, want %d:\n%s", got, code, &out)
	}
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			t.Errorf("the output lacks %q:\n%s", text, &out)
		}
	}
	return out.String()
}

func replayOf(t *testing.T, file, test string) Options {
	o := optionsFor(t, test)
	o.Replay = file
	return o
}

func TestABugIsFoundExplainedAndReplayedUntilItIsFixed(t *testing.T) {
	o := optionsFor(t, "orders bug")
	out := expect(t, o, Failed, "FAILED in run 1 ", "4 of 4 repeats", `lose the answer to the 1st "publish orders.*" of the test`,
		"no answer, but it was stored as ORDERS 1", "to orders.1: stored as ORDERS 2", "ORDERS has 4 messages, want 3", "5 cases are left untried")
	if strings.Contains(out, "--service") {
		t.Errorf("the test has not given up:\n%s", out)
	}
	if timeline, err := os.ReadFile(strings.TrimSuffix(o.Save, "json") + "timeline.txt"); !strings.Contains(string(timeline), "create stream ORDERS") {
		t.Errorf("the saved timeline is %q: %v", timeline, err)
	}

	expect(t, replayOf(t, o.Save, "orders bug"), Failed, "FAILED in run 1 of the replay", "ORDERS has 4 messages")
	expect(t, replayOf(t, o.Save, "orders"), Passed, "PASSED: 2 runs")
}

func TestACorrectProgramPassesAndTheBudgetIsReported(t *testing.T) {
	o := optionsFor(t, "orders")
	expect(t, o, Passed, "6 single faults fit", "PASSED: 10 runs with faults", "0 cases are left untried")
	o.Runs, o.Jobs = 1, 1
	expect(t, o, Passed, "PASSED: 1 run with faults", "7 cases are left untried", "raise --runs")
}

func TestASecondFaultAimsAtRecoveryCode(t *testing.T) {
	expect(t, optionsFor(t, "orders late-bug"), Failed,
		`lose the answer to the 1st "publish orders.*" of the test, then lose the next "publish orders.again" of the test`)
}

func TestAServiceIsKilledAndRestarted(t *testing.T) {
	o := optionsFor(t, "charges")
	o.Faults, o.Services = []string{crash}, service("worker bug")
	expect(t, o, Failed, `kill service-1 just before the answer to its 1st "publish CHARGES" arrives`, "service-1 has ended (signal: killed)",
		"CHARGES has 2 messages")
	o.Services = service("worker")
	expect(t, o, Passed, "PASSED")
}

func TestAHoldEndsWhenItsTimeIsOver(t *testing.T) {
	file := writeFile(t, `[{"do": "hold", "message": "request", "operation": "publish orders.*", "process": "test", "nth": 2, "seconds": 0.05}]`)
	expect(t, replayOf(t, file, "orders bug"), Passed, `hold the 2nd "publish orders.*" of the test for 50ms`)
}

func TestAReplayFollowsAFixThatChangesTheHeaders(t *testing.T) {
	// Editors add a byte order mark and carriage returns.
	file := writeFile(t, "\uFEFF[{\r\n"+`"do": "lose", "message": "answer", "operation": "publish orders.* with Old", "process": "test", "nth": 1}]`)
	expect(t, replayOf(t, file, "orders"), Passed, `the fault aims at "publish orders.* with Nats-Msg-Id"`)
	expect(t, replayOf(t, file, "orders bug"), Failed, `the fault aims at "publish orders.* without headers"`)
}

func TestAReplayKeepsItsAimIfOneCopyLacksTheWrite(t *testing.T) {
	o := replayOf(t, writeFile(t, `[{"do": "lose", "message": "answer", "operation": "publish orders.* without headers", "process": "test", "nth": 1}]`), "")
	// The third run is the second copy, and only that one reaches the write without an ID.
	o.Test = []string{"sh", "-c", `case $WEIR_TEST_RUN in *_3) "$0" orders bug ;; *) "$0" orders ;; esac`, os.Args[0]}
	expect(t, o, Failed, "FAILED in run 2 of the replay")
}

func TestATestThatGivesUpLearnsOfServices(t *testing.T) {
	expect(t, optionsFor(t, "orders give-up"), Failed, "given up at its first error", "--service")

	// The first write is not retried either, but a wrong result is worth more.
	out := expect(t, optionsFor(t, "orders note bug"), Failed, `gives up at its first error in "publish orders.* without headers"`,
		`lose the answer to the 1st "publish orders.* with Trace" of the test`, "ORDERS has 5 messages")
	if strings.Contains(out, "--service") {
		t.Errorf("the reported run has not given up:\n%s", out)
	}
}

func TestAHangIsAFailure(t *testing.T) {
	soak.Only(t, soak.Timing)
	o := replayOf(t, writeFile(t, `[{"do": "lose", "message": "answer", "operation": "publish", "process": "test", "nth": 1}]`), "orders hang")
	o.Timeout = 5 * time.Second
	expect(t, o, Failed, "has not ended within 5 s")
}

func TestAccountsWebSocketsAndMQTT(t *testing.T) {
	const accounts = `accounts { SHOP { jetstream: enabled, users: [
		{ user: browser, password: k7-sesame, allowed_connection_types: [WEBSOCKET, MQTT_WS] }
		{ user: till, password: k7-sesame, allowed_connection_types: [STANDARD, MQTT] }
	] } }
	websocket { port: 8080, no_tls: true, no_auth_user: browser }`
	t.Setenv("NATS_URL", "nats://till:k7-sesame@localhost:1,nats://localhost:2")
	t.Setenv("MQTT_URL", "mqtt://till:k7-sesame@localhost:1")
	t.Setenv("MQTT_WEBSOCKET_URL", "ws://browser:k7-sesame@localhost:1")

	for _, c := range []struct{ words, operation string }{
		{"websocket", "publish orders.*"}, {"mqtt", "publish orders/*"}, {"mqtt websocket", "publish orders/*"},
	} {
		t.Run(c.words, func(t *testing.T) {
			o := optionsFor(t, "orders bug "+c.words)
			o.Config, o.Jobs = writeFile(t, accounts), 1
			if out := expect(t, o, Failed, fmt.Sprintf("lose the answer to the 1st %q", c.operation), "ORDERS has 4 messages"); strings.Contains(out, "k7") {
				t.Errorf("the output shows a password:\n%s", out)
			}
		})
	}
}

func TestALoginStaysAsItWasTypedAndIsNotShown(t *testing.T) {
	t.Setenv("NATS_URL", "till:k7!sesame@localhost:1")
	o := optionsFor(t, "")
	o.Config = writeFile(t, `authorization { user: till, password: "k7!sesame" }`)
	o.Test = []string{"sh", "-c", `echo "connecting to $NATS_URL"; "$0" orders; exit 1`, os.Args[0]}
	expect(t, o, NoVerdict, "fails without any fault", "connecting to nats://till:[REDACTED]@127.0.0.1:")
}

func TestARareFailureIsBlamedOnItsFaultOnlyIfTheTestIsSteady(t *testing.T) {
	// The fourth run has the fault, and the next four repeat it.
	failingIn := func(runs string) Options {
		o := optionsFor(t, "")
		o.Runs, o.Test = 1, []string{"sh", "-c", `"$0" orders; case $WEIR_TEST_RUN in ` + runs + `) exit 1 ;; esac`, os.Args[0]}
		return o
	}
	expect(t, failingIn("*_4|*_5"), Failed, "1 of 4 repeats")
	expect(t, failingIn("*_4|*_5|*_10"), NoVerdict, "sometimes fails without any fault")
}

func TestWhatIsNotTestedHasNoVerdict(t *testing.T) {
	const loseFourth = `"do": "lose", "message": "answer", "operation": "publish orders.*", "process": "test", "nth": 4`
	shell := func(script string) []string { return []string{"sh", "-c", script, os.Args[0]} }
	for _, c := range []struct {
		name   string
		change func(*Options)
		want   []string
	}{
		{"fails", func(o *Options) { o.Test = shell(`"$0" orders; echo wrong sum; exit 1`) }, []string{"fails without any fault", "  wrong sum"}},
		{"never connects", func(o *Options) { o.Test = shell("true") }, []string{"never connected", "NATS_URL"}},
		{"shares a file", func(o *Options) { o.Test = shell(fmt.Sprintf(`"$0" orders && mkdir %q`, o.Save)) }, []string{"sometimes fails", "--jobs 1"}},
		{"broken service", func(o *Options) { o.Services = []string{"echo no such worker; exit 1"} }, []string{"service-1 has ended", "  no such worker"}},
		{"nothing fits", func(o *Options) { o.Faults = []string{crash} }, []string{"No fault fits", "--service"}},
		{"never met", func(o *Options) { o.Replay = writeFile(t, "[{"+loseFourth+"}]") }, []string{"never met the message", "the 4th"}},
		{"replay of a failing test", func(o *Options) {
			o.Test, o.Replay = shell(`"$0" orders; exit 1`), writeFile(t, "[{"+strings.Replace(loseFourth, "4", "1", 1)+"}]")
		}, []string{"fails without any fault"}},
		{"no faults in the file", func(o *Options) { o.Replay = writeFile(t, "[]") }, []string{"at least one fault"}},
		{"unknown field", func(o *Options) { o.Replay = writeFile(t, "[{"+loseFourth+`, "nht": 1}]`) }, []string{`unknown field "nht"`}},
		{"unknown process", func(o *Options) {
			o.Replay = writeFile(t, "[{"+strings.Replace(loseFourth, "test", "service-1", 1)+"}]")
		}, []string{"the same --service flags"}},
		{"unknown fault", func(o *Options) { o.Faults = []string{"kill"} }, []string{"there are lose, crash, hold"}},
		{"unknown program", func(o *Options) { o.Test = []string{"npm test"} }, []string{"without quotes"}},
		{"blocks", func(o *Options) {
			o.Config = writeFile(t, "tls { cert_file: a.pem, key_file: a.key }\nleafnodes { port: 7422 }")
		}, []string{"cannot apply tls, leafnodes;"}},
		{"permissions", func(o *Options) {
			o.Config = writeFile(t, `no_auth_user: a, authorization { users: [{ user: a, password: a, permissions { subscribe: "_INBOX.>", publish: "$JS.>" } }] }`)
			o.Test = append(o.Test, "refused")
		}, []string{"Permissions have refused", `"orders.1"`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := optionsFor(t, "orders")
			c.change(&o)
			expect(t, o, NoVerdict, c.want...)
		})
	}
}

func TestAnInterruptLeavesNoProcess(t *testing.T) {
	// Each process holds the pipe open, so reading it ends when the last one is gone.
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	child := `sh -c 'trap "" TERM; echo; exec sleep 1000' &`
	script, children := fmt.Sprintf("exec >%q; %s", pipe, child), 1
	if _, err := exec.LookPath("setsid"); err == nil && runtime.GOOS == "linux" {
		script, children = script+" setsid "+child, 2
	}

	o := optionsFor(t, "")
	var out strings.Builder
	o.Test, o.Out = []string{"sh", "-c", script + " wait"}, &out
	o.Services = []string{fmt.Sprintf("%s %q worker", script, os.Args[0])}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan int)
	go func() {
		code, _ := Run(ctx, o)
		ended <- code
	}()

	file, err := os.Open(pipe)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	lines := bufio.NewReader(file)
	for range 2 * children {
		if _, err := lines.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
	}
	interrupt()
	if code := <-ended; code != NoVerdict || !strings.Contains(out.String(), "interrupted") {
		t.Errorf("the exit code is %d:\n%s", code, &out)
	}
	_ = file.SetReadDeadline(time.Now().Add(hangTime)) // without deadlines, go test ends the wait
	if _, err := io.ReadAll(lines); err != nil {
		t.Errorf("a process is left: %v", err)
	}
}
