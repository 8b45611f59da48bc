package question_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"weir/sim/question"
)

const full = `servers: 5
duration: 1m30s
sync_time: 500us
unsafe_ack_before_sync: 2m
read_lease: true
streams:
  - {name: A, replicas: 3, max_bytes: 2MB, retention: workqueue, max_age: 36h}
buckets:
  - {name: B, replicas: 5, history: 3, ttl: 10s}
clients:
  - {publish: A, server: leader, every: 20ms, retries: unlimited, size: 1KB, msg_id: true, expect: {longest_stall: 8s, duplicates: 0}}
  - {consume: A, count: 2, fetch: true, nak: 2.5%, max_deliver: 3, max_ack_pending: unlimited}
  - {get: B, keys: 4}
faults:
  - {at: 0s, partition: [leader, follower], for: 4s}
  - {at: 3s, slow_disk: 2, by: 1.5s}
  - {at: 4s, kill: leader, of: B}
  - {at: 5s, kill_workers: A, count: 1, for: 1s}
`

func parse(t *testing.T, text string) *question.Question {
	t.Helper()
	q, err := question.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func TestFilesAreReadAsPeopleSaveThem(t *testing.T) {
	windows := "\ufeff" + strings.ReplaceAll("# A comment.\n\n"+full, "\n", "  \r\n")
	var wide []byte
	for _, unit := range utf16.Encode([]rune(windows)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	respelled := strings.NewReplacer("replicas", "num_replicas", "2MB", "2 MiB", "20ms", `"20 ms"`, "true", "Yes", "unlimited", "-1", "workqueue", "WorkQueue")

	for _, text := range []string{full, windows, string(wide), "---\n" + full + "---\n", respelled.Replace(full), strings.ReplaceAll(full, " ", "\u00a0")} {
		if got := parse(t, text).String(); got != full {
			t.Errorf("%q is read as\n%s", text, got)
		}
	}
}

func TestTimesMayHaveDays(t *testing.T) {
	for text, hours := range map[string]time.Duration{"7d": 168, "7 d": 168, "1.5d": 36, "1d12h": 36} {
		if got := parse(t, "streams: [{max_age: "+text+"}]").Streams[0].MaxAge; got != hours*time.Hour {
			t.Errorf("%s is read as %v", text, got)
		}
	}
}

func TestEverythingHasADefault(t *testing.T) {
	want := `duration: 40s
streams:
  - {name: ORDERS, replicas: 3}
clients:
  - {publish: ORDERS}
faults:
  - {at: 1s, kill: leader}
  - {at: 30s, pause: 2}
`
	if got := parse(t, "faults: [{kill: leader}, {at: 30s, pause: 2}]").String(); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestRandomFaultsGiveValidPlans(t *testing.T) {
	for _, text := range []string{"servers: 1", "duration: 100ms", "duration: 1.0005s", "servers: 7"} {
		q := parse(t, text+"\nrandom_faults: 20")
		for seed := range uint64(10) {
			if drawn := question.Of(q.Plan(seed)); drawn == nil || len(drawn.Faults) != 20 {
				t.Fatalf("seed %d of %q gives %v", seed, text, drawn)
			}
		}
	}
}

func TestMistakesGetTheirLineAndARemedy(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{text: "# nothing", want: "the plan is empty"},
		{text: "\nsevers: 3", want: `line 2: a plan has no key "severs"; did you mean "servers"?`},
		{text: "servers: 3\nservers: 5", want: "line 2: servers is already set in line 1"},
		{text: "servers: 3\n---\nservers: 5", want: "line 2: a second document"},
		{text: "streams:\n\t- name: A", want: "line 2: indent with ordinary spaces"},
		{text: "streams:\n  name: A", want: "line 2: streams must be a list"},
		{text: "duration: 20", want: "write a time with its unit"},
		{text: "duration:", want: "duration needs a single value"},
		{text: `{"v": 1, "heal_ms": 5}`, want: "--replay"},
		{text: "faults:\n- {at: 1s, power cut: 1}", want: `line 2: "power cut" is no kind of fault; did you mean "power_cut"?`},
		{text: "faults:\n- {at: 1s, meteor: 1}", want: "choose from power_cut, kill"},
		{text: "faults:\n- {kill: 0}", want: "choose from leader, follower, all, 1, 2, 3"},
		{text: "faults:\n- {kill: folower}", want: `did you mean "follower"?`},
		{text: "faults:\n- {kill: followers}", want: "[follower, follower]"},
		{text: "faults:\n- {kill: 1,2}", want: "several targets in brackets"},
		{text: "faults:\n- kill: 1, 2", want: "several targets in brackets"},
		{text: "faults:\n- partition: [[1, 2], [3]]", want: "the servers of one side"},
		{text: "faults:\n- slow_disk: 200ms", want: "name the target here"},
		{text: "faults:\n- {slow_disk: all, latency: 200ms}", want: `did you mean "by"?`},
		{text: "streams:\n- {max_msgs: 10,000}", want: "a number without commas"},
		{text: "faults:\n- {kill: [1, all]}", want: "names a server twice"},
		{text: "faults:\n- {kill: 1, pause: 2}", want: "cannot have both"},
		{text: "faults:\n- {kill: 1, by: 1s}", want: `a kill fault has no key "by"`},
		{text: "faults:\n- {kill: 1, at:2s}", want: "put a space after the colon"},
		{text: "duration: 5s\nfaults:\n- {kill: 1, at: 6s}", want: "line 3: the fault begins at 6s, but the run ends at 5s"},
		{text: "servers: 1\nfaults:\n- {kill: follower}", want: "no follower"},
		{text: "servers: 1\nfaults:\n- {partition: 1}", want: "a single server has none"},
		{text: "streams:\n- name: A\n  mirror: {name: B}", want: `line 3: the simulator cannot apply "mirror"`},
		{text: "streams:\n- name: A\n  unsafe_ack_before_sync: 1s", want: "line 3: unsafe_ack_before_sync applies to the whole plan"},
		{text: "streams:\n- {replicas: 5}", want: "5 replicas need as many servers"},
		{text: "streams:\n- {max_age: 1s, duplicate_window: 2s}", want: "line 2: a server would refuse ORDERS"},
		{text: "streams: [{name: ORDERS}]\nclients: [{publish: orders}]", want: `did you mean "ORDERS"?`},
		{text: "clients: [{publish: A, retry_wait: 1s}]", want: "no effect without retries"},
		{text: "clients: [{consume: A}]", want: "nobody publishes to A"},
		{text: "streams: [{max_age: 1d-1h}]", want: "write a time with its unit"},
		{text: "expect: {lost: 0}", want: "expect belongs to a client"},
		{text: "clients: [{publish: A, expect: 0}]", want: "expect needs keys and values"},
		{text: "clients:\n- publish: A\n  expect:\n    stall: 1s", want: `line 4: "expect" of a publish client has no key "stall"; did you mean "longest_stall"?`},
		{text: "clients: [{publish: A, expect: {latency: 1s}}]", want: `did you mean "usual_latency"?`},
		{text: "clients: [{publish: A, expect: {stale_reads: 0}}]", want: "choose from acknowledged, "},
		{text: "clients: [{publish: A, expect: {longest_stall: 8}}]", want: "write a time with its unit"},
		{text: "clients: [{publish: A}, {consume: A, nak: 0.5}]", want: "a percentage from 0% to 100%"},
		{text: "clients: [{publish: A}, {consume: A, nak: 100%}]", want: "set max_deliver"},
		{text: "clients: [{publish: A}, {consume: A, nak: 99.9%}]", want: fmt.Sprint("may have up to ", question.RequestsMax)},
		{text: "faults: [{kill: leader, of: ORDER}]", want: `did you mean "ORDERS"?`},
		{text: "faults: [{kill: 1, of: ORDERS}]", want: `"of" has no effect`},
		{text: "streams: [{name: A}, {name: B, replicas: 1}]\nfaults: [{kill: follower, of: B}]", want: "B, which has one replica"},
		{text: "faults: [{kill: worker}]", want: "kill_workers: ORDERS"},
		{text: "faults: [{kill_workers: ORDERS}]", want: "ORDERS has no workers"},
		{text: "clients: [{publish: A}, {consume: A}]\nfaults: [{kill_workers: A, count: 2}]", want: "no consumer of A has 2 workers"},
		{text: strings.Repeat("#", question.FileBytesMax+1), want: "up to 64 KB"},
		{text: "streams:" + strings.Repeat("\n- {}", question.EntriesMax+1), want: "line 18: a plan may list up to 16 streams"},
		{text: fmt.Sprintf("random_faults: %d\nfaults: [{kill: 1}]", question.FaultsMax), want: "including the random ones"},
		{text: fmt.Sprint("duration: ", question.DurationMax+time.Second), want: "from 100ms to 15m"},
		{text: fmt.Sprintf("clients: [{put: A, count: %d}, {get: A}]", question.ConnectionsMax), want: "add up to 65 clients"},
		{text: "clients: [{publish: A, every: 1ms, count: 3}]", want: fmt.Sprint("may have up to ", question.RequestsMax)},
		{text: "clients: [{publish: A, size: 500KB}]", want: fmt.Sprintf("up to %d MB", question.PayloadBytesMax>>20)},
	} {
		if _, err := question.Parse([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80q: got %v, want %s", c.text, err, c.want)
		}
	}
}
