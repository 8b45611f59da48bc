package deployments

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/spec/gate"
)

// These checks keep the fixed cases from becoming weaker unnoticed. A change of the generator draws other cases, and can move the figures.

// noticedMin is how many erased arrivals in 100 the rules must notice. Raise a figure when the rules have become stronger.
var noticedMin = map[string]float64{atStreams: 91.5, atCopies: 91.5, atWorkers: 88.5, atSessions: 94.5, atTheEnd: 99}

func (c *campaign) checkStrength(t *testing.T) {
	for _, rule := range slices.Sorted(maps.Keys(promises)) {
		if c.applied[rule] == 0 && !slices.ContainsFunc(openBugs(t), func(b openBug) bool { return b.rules[0] == rule }) {
			t.Errorf("the rule %s has applied to none of %d stories", rule, c.stories())
		}
	}
	for _, place := range slices.Sorted(maps.Keys(noticedMin)) {
		if s := c.shares[place]; s == nil || s.percent() < noticedMin[place] {
			t.Errorf("of the erased messages that were %s, the rules notice fewer than %v %%", place, noticedMin[place])
		}
	}
	c.checkUse(t, "../../model/header/*.go", `= "((?:Nats|Weir|Nmqtt)-[\w-]*\w)"`)
	c.checkUse(t, "../../node/jetstream/internal/api/endpoints.go", `words: "([A-Z_.]*[A-Z])\.?"`)
}

// unused says why no story sends some headers and requests. It has their names by the reason.
var unused = map[string]string{
	"only servers set these headers": `Nats-Counter-Sources Nats-Marker-Reason Nats-Stream-Source Nats-Stream-Identity Weir-Stream-Shared
		Weir-Selection-End Weir-Resume-After Weir-Stream-Lineage Weir-Stream-Retention Weir-Release Nats-Request-Info Weir-Chunks-Sent
		Weir-Captured Weir-Crossing Weir-Hide-Last-Msg-Id Weir-Unserved Weir-Limited-Client Nmqtt-Requester Weir-Guarded-Response
		Weir-Original-Msg-Id Nats-Server-Xkey Nats-Schedule-Next Nats-Scheduler Nats-Stream Nats-Subject Nats-Sequence Nats-Time-Stamp
		Nats-Last-Sequence Nats-Num-Pending Nats-UpTo-Sequence Nats-Msg-Size Nats-Last-Consumer Nats-Last-Stream Nats-Consumer-Stalled
		Nats-Pending-Messages Nats-Pending-Bytes Nats-Pin-Id Nats-Response-Type Nats-Trace-Hop Nats-Trace-Origin-Account`,
	"they change no message and no delivery": `Nats-Required-Api-Level Nats-Trace-Dest STREAM.LIST CONSUMER.INFO CONSUMER.NAMES
		MQTT.SESSION.LIST MQTT.RETAINED.LIST META.PLACEMENT META.RESCUE.PLAN`,
	"the seeds of the simulator change the servers of a cluster, and a story keeps its own": `STREAM.PEER.REMOVE STREAM.PEER.EVACUATE
		STREAM.CANCEL_MOVE CONSUMER.LEADER.STEPDOWN CONSUMER.PEER.REMOVE CONSUMER.PEER.EVACUATE META.LEADER.STEPDOWN META.RESCUE SERVER.REMOVE
		SERVER.EVACUATE SERVER.DRAIN SERVER.UNDRAIN META.REBALANCE.START META.REBALANCE.CANCEL ACCOUNT.STREAM.MOVE ACCOUNT.STREAM.CANCEL_MOVE`,
	"no rule says yet what they permit": `Nats-Expected-Last-Sequence Nats-Expected-Last-Subject-Sequence
		Nats-Expected-Last-Subject-Sequence-Subject Nats-Expected-Last-Msg-Id Nmqtt-Response Nats-Schedule-Source Nats-Schedule-TTL
		Nats-Schedule-Time-Zone Nats-Schedule-Rollup Nats-Trace-Only STREAM.MSG.DELETE CONSUMER.DURABLE.CREATE CONSUMER.PAUSE CONSUMER.UNPIN
		CONSUMER.RESET MQTT.SESSION.DELETE MQTT.RETAINED.DELETE ACCOUNT.PURGE`,
}

// checkUse fails for each header or request that some source files declare, and that no story has sent.
func (c *campaign) checkUse(t *testing.T, files, declaration string) {
	names, err := filepath.Glob(files)
	if err != nil || len(names) == 0 {
		t.Fatalf("there are no files %s: %v", files, err)
	}
	excused := strings.Fields(strings.Join(slices.Collect(maps.Values(unused)), " "))
	sent := slices.Collect(maps.Keys(c.used))
	for _, file := range names {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(declaration).FindAllStringSubmatch(string(source), -1) {
			name := match[1]
			isSent := slices.ContainsFunc(sent, func(use string) bool { return use == name || strings.HasPrefix(use, name+".") })
			if !isSent && !slices.Contains(excused, name) && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("no story sends %s; let one draw it, or give the reason in the table unused", name)
			}
		}
	}
}

// limitsReached returns the names of the limits of limits.md that the servers have counted.
func limitsReached(l *ledger) []string {
	names := map[string]bool{}
	for at := range l.reached {
		names[at.limit] = true
	}
	return slices.Sorted(maps.Keys(names))
}

const (
	onlySlows = "it drops and refuses no message"
	tooLarge  = "its size does not scale with a story"
)

// unreachedLimits says why no story reaches a limit of limits.md. Those that are too large are left to the tests of their packages.
var unreachedLimits = map[string]string{
	"account_backlog": onlySlows, "backpressure": onlySlows, "large_messages": onlySlows, "trace_events": onlySlows,
	"terminated_advisories": onlySlows, "deleted_details": onlySlows, "follower_backlog": onlySlows, "kept_requests": onlySlows,
	"ordered_positions": onlySlows, "ack_pending": onlySlows, "no_wait_fetches": onlySlows, "mqtt_pending": onlySlows,
	"mqtt_slow_route": onlySlows, "mqtt_window": onlySlows,

	"request_queue": tooLarge, "request_bytes": tooLarge, "pending_writes": tooLarge, "pending_reads": tooLarge, "disk_reads": tooLarge,
	"duplicate_ids": tooLarge, "account_backlog_full": tooLarge, "service_chain": tooLarge, "service_responses": tooLarge,
	"response_permissions": tooLarge, "peer_interest": tooLarge, "peer_window": tooLarge, "peer_frame": tooLarge, "leaf_size": tooLarge,
	"shutdown_replies": tooLarge, "system_requests": tooLarge, "mqtt_deferred": tooLarge, "mqtt_departed": tooLarge, "held_messages": tooLarge,

	"routing_depth":      "no client of a story responds to a response",
	"gateway_replies":    "weirtest has no superclusters",
	"mqtt_undeliverable": "no device of a story sets a maximum packet size",
}

var limitRow = regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\|")

// The stories in testdata/excused all pass, and together they need every exception and reach every limit.
func TestEveryExceptionIsNeededAndEveryLimitReached(t *testing.T) {
	gate.Only(t, "plays a story for each exception and each limit")
	cases, err := readOpenBugs(os.DirFS("testdata/excused"))
	if err != nil {
		t.Fatal(err)
	}
	needed, reached := map[exception]bool{}, map[string]bool{}
	var runs []*verdict
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			v := mustPass(t, c.story)
			runs = append(runs, v)
			if _, tampered := tamperings[c.name]; len(v.excepted) > 0 && !tampered {
				t.Error("the story needs an exception, so it needs a row in tamperings that takes the evidence away")
			}
			for e := range v.excepted {
				needed[e] = true
			}
			for _, limit := range limitsReached(v.ledger) {
				reached[limit] = true
			}
		})
	}

	for _, e := range exceptions {
		if !needed[e] {
			t.Errorf("no story in testdata/excused needs the exception %q; add one, or delete the exception", e.words)
		}
	}
	page, err := os.ReadFile("../../docs/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range limitRow.FindAllStringSubmatch(string(page), -1) {
		if limit := row[1]; !reached[limit] && unreachedLimits[limit] == "" {
			t.Errorf("no story in testdata/excused reaches the limit %s", limit)
		}
	}
	checkMQTTLimits(t, runs)
}

// mqttLimits says how a run shows that it has reached a row of the table of limits in mqtt.md. The rows have no names, and share counters.
var mqttLimits = map[string]func(*verdict) bool{
	"the filters of a session": func(v *verdict) bool { return slices.Contains(limitsReached(v.ledger), "mqtt_subscriptions") },
	"one queue": func(v *verdict) bool {
		return slices.ContainsFunc(v.drops, func(d *drop) bool { return !d.ofLink() && d.reason == "max_queued" })
	},
	"the queue of a link": func(v *verdict) bool {
		return slices.ContainsFunc(v.drops, func(d *drop) bool { return d.ofLink() && d.reason != "permissions" })
	},
	"the filters that a link names to its other end":                    func(v *verdict) bool { return slices.Contains(limitsReached(v.ledger), "mqtt_link_filters") },
	"the removals of retained messages that are kept for offline sites": func(v *verdict) bool { return v.excepted[removalsAreLost] > 0 },
	"all queues, without retained messages": func(v *verdict) bool {
		return v.excepted[publishersStop] > 0 && slices.Contains(limitsReached(v.ledger), "mqtt_state")
	},
}

// unreachedMQTTLimits is unreachedLimits for that table.
var unreachedMQTTLimits = map[string]string{
	"a message with its headers": tooLarge,
	"a topic or filter":          tooLarge,
	"messages at QoS 0 that wait for a client's queued messages":      tooLarge,
	"the memory for an account's sessions, wills and retained topics": tooLarge,
}

// checkMQTTLimits fails for each row of that table that none of some runs has reached.
func checkMQTTLimits(t *testing.T, runs []*verdict) {
	page, err := os.ReadFile("../../docs/mqtt.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Limits\n")
	section, _, _ = strings.Cut(section, "\n#")
	_, table, _ := strings.Cut(section, "|---|\n")
	rows := regexp.MustCompile(`(?m)^\| ([^|]+) \|`).FindAllStringSubmatch(table, -1)
	if len(rows) != len(mqttLimits)+len(unreachedMQTTLimits) {
		t.Errorf("mqtt.md has %d limits, and the tables mqttLimits and unreachedMQTTLimits have %d", len(rows), len(mqttLimits)+len(unreachedMQTTLimits))
	}
	for _, row := range rows {
		limit := plainText(row[1])
		if shows := mqttLimits[limit]; unreachedMQTTLimits[limit] == "" && (shows == nil || !slices.ContainsFunc(runs, shows)) {
			t.Errorf("no story in testdata/excused reaches the limit of mqtt.md on %s", limit)
		}
	}
}
