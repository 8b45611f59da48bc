package simulate

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/question"
	"weir/spec/gate"
)

// expectOutput runs the command, and expects an exit code and a match for each regular expression.
func expectOutput(t *testing.T, o Options, code int, patterns ...string) {
	t.Helper()
	if testing.Short() {
		t.Skip("simulates servers with logs of production size")
	}
	var out strings.Builder
	o.Swarm = true
	if got := Main(o, &out); got != code {
		t.Errorf("the exit code is %d, want %d:\n%s", got, code, &out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?s)" + pattern).MatchString(out.String()) {
			t.Errorf("the output does not match %q:\n%s", pattern, &out)
		}
	}
}

func planFile(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "plan")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestTheCountOfHistoriesAccountsForEveryStream(t *testing.T) {
	plan := planFile(t, "duration: 1s\nstreams:\n  - name: USED\n  - name: IDLE\nclients:\n  - publish: USED\n")
	expectOutput(t, Options{Plan: plan, Seeds: 1, Dir: t.TempDir()}, 0, "Histories: 1 linearizable [^;]*; 1 stream had no publish\n")
}

func TestExamplePlansGiveTheAnswersOfTheirComments(t *testing.T) {
	gate.Only(t, "simulates many runs")
	dir := t.TempDir()
	example := func(name string) Options {
		return Options{Plan: "../../../examples/plans/" + name + ".yaml", Seeds: 2, Dir: dir}
	}

	expectOutput(t, example("orders"), 0, `longest stall +[\d.]+s `, `lost +0 +0\n.*lost +0 +0\n`, "faults: partition 2, power failure 2\n")
	expectOutput(t, example("pings"), 0, `\(a\).*stall +5\d(\.\d)?s .*\(b\).*stall +1\d(\.\d)?s `, "2 linearizable by Porcupine")

	workers := example("workers")
	workers.Seeds = 1
	expectOutput(t, workers, 0, `slowest message +[56](\.\d+)?s\n`, "killed workers 1\nFaults that met a request: 1 of 1\n")

	expectOutput(t, example("payments"), 1, `seed 1 failed: expectation-missed.*Timeline of seed 1.*will be stored 2 times.*kill of server`,
		`duplicates +0 +1 `, `Missed in 1 of 2 runs [^\n]*: publish PAY expects duplicates to be at most 0`, "met a request: 1 of 2")
	withIDs := example("payments-with-ids")
	withIDs.Replay = "1"
	expectOutput(t, withIDs, 0, `errors +1\n +duplicates +0\n`)

	retries := example("retries")
	retries.Twice = true
	expectOutput(t, retries, 0, `\(a\).*duplicates +[1-9].*\(b\).*duplicates +0 +0\n`)

	expectOutput(t, example("ack-before-sync"), 1, "Counterexample.*messages: 1}.*will be lost.*power_cut", `lost +[1-9]`, "0 passed, 2 failed\n$")
	expectOutput(t, Options{Plan: filepath.Join(dir, "acknowledged-lost-0.yaml"), Replay: "0"}, 1, `lost +1\n`)
	expectOutput(t, Options{Replay: filepath.Join(dir, "acknowledged-lost-0.json")}, 1, `lost +1\n`)
}

func TestAimedSeedsCountOnlyForTheWorstValue(t *testing.T) {
	var a answers
	for seed, value := range []int64{1, 70, 2, 90, 3, 80} {
		a.add(uint64(seed), &question.Answer{Aimed: value > 3, Figures: [][]question.Figure{{{Value: value}}}})
	}
	if median, worst, seed := a.spreadOf(0, 0); median != 2 || worst != 90 || seed != "3" {
		t.Errorf("the median is %d, and the worst value is %d in seed %s", median, worst, seed)
	}
}

const losingPlan = "servers: 1\nduration: 2s\nunsafe_ack_before_sync: 1h\nfaults: [{power_cut: 1, for: 100ms}]\n"

func TestSaveSaysWhatItLeavesOut(t *testing.T) {
	expectOutput(t, Options{Plan: planFile(t, losingPlan), Replay: "0", Save: planFile(t, "")}, 1, "is empty", `leaves out \d+ requests to ORDERS`)
}

func TestExplorerOpensAFailedPlanAtItsFaults(t *testing.T) {
	gate.Only(t, "simulates whole runs")
	const passing = "servers: 1\nduration: 2s\nfaults: [{pause: 1, for: 500ms}]\n"
	for text, want := range map[string]bool{losingPlan: true, passing: false, passing + "clients: [{put: B, expect: {acknowledged: 20}}]": true} {
		q, err := question.Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if recorded, _ := recording.Run(q.Plan(0), sim.Options{}); recorded.OpensAtFaults != want {
			t.Errorf("OpensAtFaults is not %t for\n%s", want, text)
		}
	}
}

func TestExplorerHasTheClockOfTheTimeline(t *testing.T) {
	gate.Only(t, "simulates a whole run")
	q, err := question.Parse([]byte("servers: 1\nduration: 2s\nclients: [{publish: A, start: 1s, messages: 1}]"))
	if err != nil {
		t.Fatal(err)
	}
	recorded, _ := recording.Run(q.Plan(0), sim.Options{})
	calls := recorded.Calls.Call
	if shown := time.Duration(calls[len(calls)-1] - recorded.Zero); shown.Truncate(time.Second) != time.Second {
		t.Errorf("the publish of a client that starts at 1s is shown at %v", shown)
	}
}

func TestTimelineNamesTheFirstExhaustedJob(t *testing.T) {
	const plan = `
servers: 1
duration: 2s
clients:
  - {publish: A, start: 1s, messages: 3}
  - {consume: A, nak: 100%, max_deliver: 2}`
	expectOutput(t, Options{Plan: planFile(t, plan), Replay: "0"}, 0, `missed because of max_deliver +3\n`,
		` 1\.\d+s +consume A +message 1 of publish A is the first to exhaust max_deliver \(deliveries: 2 ended [^\n]*, 0 lost on the way\)\n\n`)
}

func TestAnswerNamesReplicasAndClientsAndFoldsRepeatedErrors(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	name := planFile(t, `duration: 4s
streams: [{name: A, replicas: 1, retention: workqueue, max_msgs: 2, discard: new}]
clients: [{publish: A, every: 20ms}, {publish: A, every: 5s}, {consume: A, work: 50ms}]`)
	expectOutput(t, Options{Plan: name, Replay: "0"}, 0,
		`A +is stored on server \d\n`,
		`maximum messages exceeded \(repeats until 3\.9\d+s\)\n`,
		`\npublish A \(a\), every: 20ms\n.*\npublish A \(b\), every: 5s\n.*\nconsume A\n`)
}

func TestSettingsAndFaultsOfAPlanTakeEffect(t *testing.T) {
	gate.Only(t, "simulates many runs")
	const (
		onFollower = "clients: [{publish: A, server: follower}]\n"
		twoLeaders = "clients: [{publish: A}, {put: B}]\n"
		blackout   = "faults: [{at: 2s, power_cut: all, for: 1s}]\n"
	)
	for _, c := range []struct {
		name, plan, plant, want string
		code                    int
	}{
		{name: "no faults", want: `acknowledged +100\n.*errors +0\n.*faults: none`},
		{name: "a kill is noticed at once", plan: onFollower + "faults: [{kill: leader}]", want: `stall +[\d.]+ms`},
		{name: "a power cut is silent", plan: onFollower + "faults: [{power_cut: leader}]", want: `stall +(\d{3}ms|[\d.]+s)`},
		{name: "a role is not struck twice", plan: "faults: [{pause: leader}, {kill: leader}]", want: "the kill of leader at 1s found no target"},
		{name: "a stall outlasts the run", plan: "faults: [{kill: [follower, follower]}]", want: "still stalled at the end"},
		{name: "sync_time", plan: "sync_time: 15ms", want: `latency +1\d(\.\d)?ms`},
		{name: "unsafe_ack_before_sync does not wait", plan: "sync_time: 50ms\nunsafe_ack_before_sync: 1s", want: `latency +(\d{3}µs|1(\.\d+)?ms)`},
		{name: "latency", plan: onFollower + "latency: 20ms", want: `latency +[78]\d(\.\d)?ms`},
		{name: "slow_network", plan: onFollower + "faults: [{slow_network: all, by: 50ms}]", want: `latency +20\dms`},
		{name: "slow_disk", plan: "servers: 1\nfaults: [{slow_disk: 1, by: 20ms}]", want: `latency +2\d(\.\d)?ms`},
		{name: "full_disk", plan: "servers: 1\nclients: [{publish: A, size: 100KB}]\nfaults: [{full_disk: 1}]", want: `errors +[1-9]`},
		{name: "wipe", plan: "faults: [{wipe: leader, for: 1s}]", want: `lost +0\n.*wiped disk 1`},
		{name: "a limit is no loss", plan: "streams: [{max_msgs: 10}]", want: `lost +0\n +removed by a limit +90\n`},
		{name: "a limit hides no loss", plan: blackout + "unsafe_ack_before_sync: 1h\nstreams: [{max_msgs: 10}]", want: `lost +20\n`, code: 1},
		{name: "sync_interval loses nothing", plan: blackout + "sync_interval: 1h", want: `lost +0\n`},
		{name: "a kill loses nothing unsynced", plan: "unsafe_ack_before_sync: 1h\nfaults: [{kill: all, for: 1s}]", want: `lost +0\n`},
		{name: "a blackout loses nothing", plan: blackout, want: `lost +0\n`},
		{name: "a missing fsync is noticed", plan: blackout + "servers: 1", plant: "skips-fsync", want: "VIOLATION", code: 1},
		{name: "trial power cuts follow the set-up", plan: "servers: 1", plant: "skips-fsync", want: "not-durable", code: 1},
		{
			name: "a lost value is a stale read", code: 1, want: `stale reads +[1-9]`,
			plan: blackout + "unsafe_ack_before_sync: 1h\nclients: [{put: B, messages: 1}, {get: B}]",
		},
		{name: "of", plan: twoLeaders + "faults: [{pause: leader, of: B, for: 3s}]", want: `pause of server.*leads B.*"of: A"`},
		{name: "a fault after the last request", plan: "servers: 1\nclients: [{put: B, every: 1m}]\nfaults: [{kill: 1}]", want: "met a request: 1 of 1"},
		{
			name: "a miss is still searched", code: 1, want: "expectation-missed.*1 linearizable",
			plan: "servers: 1\nclients: [{publish: A, expect: {acknowledged: 101}}]",
		},
		{
			name: "NAKs use up max_deliver", want: `received +5\n.*duplicates +10\n.*max_deliver +5\n`,
			plan: "servers: 1\nclients: [{publish: A, messages: 5}, {consume: A, nak: 100%, max_deliver: 3}]",
		},
		{
			name: "a killed worker comes back without its job", want: `dies while it works on message 1 .*received +2\n.*max_deliver +1\n`,
			plan: "servers: 1\nclients: [{publish: A, messages: 2}, {consume: A, work: 2s, max_deliver: 1}]\nfaults: [{kill_workers: A, for: 1s}]",
		},
		{
			name: "slow workers get duplicates", want: `received +1\n.*duplicates +[1-9]`,
			plan: "clients: [{publish: A, messages: 1}, {consume: A, count: 2, work: 2s, ack_wait: 1s}]",
		},
		{
			name: "late workers miss what a limit removes", want: `missed because of a limit +5\n`,
			plan: "streams: [{name: A, max_msgs: 5}]\nclients: [{publish: A, messages: 10}, {consume: A, start: 5s}]",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			expectOutput(t, Options{Plan: planFile(t, "duration: 10s\n"+c.plan), Replay: "1", Plant: c.plant}, c.code, c.want)
		})
	}
}

func TestTheWrittenPlanOfASeedCanBeShrunkAndEdited(t *testing.T) {
	file := planFile(t, "")
	expectOutput(t, Options{Replay: "0", Plant: "skips-fsync", WritePlan: file}, 1)
	expectOutput(t, Options{Replay: file, Shrink: true, Dir: t.TempDir()}, 1, "Counterexample")

	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{`"crash"`, `"pub"`} {
		edited := planFile(t, strings.ReplaceAll(string(text), kind, `"meteor"`))
		expectOutput(t, Options{Replay: edited}, 2, `unknown kind "meteor"`)
	}
}

func TestFindingsCountServersFromOne(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	plan := planFile(t, "duration: 3s\nfaults: [{wipe: 3, for: 1s}]")
	expectOutput(t, Options{Plan: plan, Replay: "0", Plant: "wiped-keeps-identity"}, 1, `VIOLATION[^\n]*server 3`)
}
