package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/spec/gate"
)

// An option that is off by default can make each message wait for a sync of its own, and no benchmark of the defaults would show that. So
// this table bounds the syncs for a backlog under every option. docs/performance.md names the options of the rows that have a reason.

const (
	mebibytePull = `"max_bytes":1048576`
	// reachedPull is the form in which client libraries ask for a number of bytes.
	reachedPull = `"batch":1000000,"max_bytes":4000`
	inGroup     = `"group":"g",`
	groupPolicy = `"priority_groups":["g"],"priority_policy":`
	onlyHeaders = `"headers_only":true`
	bySubject   = `"metadata":{"weir.order_per_subject":"true"}`
	noAcks      = `"ack_policy":"none"`
	likeOrdered = noAcks + `,"durable_name":"","mem_storage":true,"num_replicas":1,"inactive_threshold":` + anHour
	anHour      = "3600000000000"

	// syncedOrdered is an ordered consumer whose deliveries a cluster records in the log.
	syncedOrdered = likeOrdered + `,"deliver_policy":"new"`

	// copiedSize makes the backlog fill a dozen responses of an origin.
	copiedSize = 3000

	noCredit = "the fetch gets no credit, so its delivery is synced before the worker can ask again"
	noRuns   = "without acks, a worker that leaves would lose its run of messages"
)

var publishRows = []optionRow{
	{most: 3},
	{headers: "Nats-Msg-Id: {n}", stream: `"duplicate_window":` + anHour, most: 3},
	{headers: "Nats-Msg-Id: {n}|Nats-Expected-Last-Msg-Id: {n-1}", most: 3},
	{headers: "Weir-Once: $JS.ACK.IN.w.1.{n}.1.{n}.0", most: 3},
	{headers: "Nats-Expected-Stream: S|Nats-Expected-Last-Sequence: {n-1}", most: 3},
	{headers: "Nats-Expected-Last-Subject-Sequence: {n-1}", subjects: 1, most: 3},
	{headers: "Nats-Expected-Last-Subject-Sequence: {n-1}|Nats-Expected-Last-Subject-Sequence-Subject: s.*", subjects: 10, most: 3},
	{headers: "Nats-Rollup: sub|KV-Operation: PURGE", stream: `"allow_rollup_hdrs":true`, subjects: 10, most: 3},
	{headers: "Nats-Rollup: all", stream: `"allow_rollup_hdrs":true`, most: 3},
	{headers: "Nats-TTL: 2h", stream: `"allow_msg_ttl":true,"subject_delete_marker_ttl":` + anHour, most: 3},
	{headers: "Nats-TTL: 2h", stream: `"allow_msg_ttl":true,"max_msgs_per_subject":1,"metadata":{"weir.keep_ttl":"true"}`, subjects: 10, most: 3},
	{headers: "Nats-Incr: +1", stream: `"allow_msg_counter":true`, subjects: 1, most: 3},
	{headers: "Nats-Batch-Id: {n}|Nats-Batch-Sequence: 1|Nats-Batch-Commit: 1", stream: `"allow_atomic":true`, most: 3},
	{reply: "fast.{n}.10.fail.1.2.$FI", stream: `"allow_batched":true`, most: 3},
	{
		headers: "Nats-Schedule: 0 0 0 1 1 *|Nats-Schedule-Time-Zone: UTC|Nats-Schedule-Target: s.to|Nats-Schedule-Source: s.from|" +
			"Nats-Schedule-TTL: 1h|Nats-Schedule-Rollup: sub",
		stream: `"allow_msg_schedules":true,"allow_msg_ttl":true,"allow_rollup_hdrs":true`, most: 3,
	},
	{headers: "Nats-Trace-Dest: traces", most: 3},
	{stream: `"retention":"workqueue"`, most: 3},
	{stream: `"retention":"interest"`, most: 3},
	{stream: `"max_msgs":10`, most: 3},
	{stream: `"max_bytes":1000,"max_msg_size":100`, most: 3},
	{stream: `"max_age":` + anHour, most: 3},
	{stream: `"max_msgs_per_subject":1`, subjects: 10, most: 3},
	{stream: `"discard":"new","discard_new_per_subject":true,"max_msgs_per_subject":1,"max_msgs":1000`, most: 3},
	{stream: `"storage":"memory"`, most: 3},
	{stream: `"persist_mode":"async"`, most: 0},
	{stream: `"no_ack":true`, most: 3},
	{stream: `"compression":"s2"`, size: 100, most: 3},
	{stream: `"subject_transform":{"src":"s.*","dest":"t.{{wildcard(1)}}"}`, most: 3},
	{stream: `"republish":{"src":"s.>","dest":"out.>"}`, most: 3},
}

// copyRows are run with messages of copiedSize.
var copyRows = []optionRow{
	{copy: `"mirror":{"name":"S"}`, most: 4},
	{copy: `"mirror":{"name":"S","filter_subject":"s.*","opt_start_seq":1}`, most: 4},
	{copy: `"sources":[{"name":"S"}]`, most: 4},
	{copy: `"sources":[{"name":"S","subject_transforms":[{"src":"s.>","dest":"s.>"}],"opt_start_time":"2020-01-01T00:00:00Z"}]`, most: 4},
	{copy: `"sources":[{"name":"S"}]`, stream: `"retention":"workqueue"`, most: 6},
}

// consumerRows are each read twice: as they are, and with a max_bytes that is never reached.
var consumerRows = []optionRow{
	{most: 4},
	{pull: `"batch":1`, workers: 50, most: 25},
	{pull: `"batch":10`, workers: 50, most: 5},
	{workers: 50, live: true, most: 5},
	{workers: 4, plain: 3, most: 3},
	{pull: `"batch":10`, workers: 50, plain: 25, most: 5},
	{pull: `"no_wait":true`, most: 4},
	{pull: `"expires":60000000000,"idle_heartbeat":5000000000`, consumer: `"max_expires":` + anHour, most: 4},
	{scoped: true, most: 4},
	{cold: true, most: 4},
	{refuse: true, most: 9},
	{stream: `"retention":"workqueue"`, most: 4},
	{stream: `"retention":"interest"`, most: 4},
	{stream: `"retention":"interest"`, consumer: noAcks, workers: 1, most: 8},
	{stream: `"storage":"memory"`, most: 3},
	{consumer: noAcks, workers: 1, most: 5},
	{consumer: `"max_deliver":1`, most: 4},
	{consumer: `"ack_policy":"all"`, workers: 1, most: 5},
	{consumer: likeOrdered, workers: 1, most: 0},
	{consumer: syncedOrdered, workers: 1, live: true, most: 5},
	{consumer: `"mem_storage":true`, most: 4},
	{consumer: `"deliver_policy":"last_per_subject","filter_subject":"s.*"`, most: 4},
	{consumer: `"deliver_policy":"by_start_sequence","opt_start_seq":1`, most: 4},
	{consumer: `"deliver_policy":"by_start_time","opt_start_time":"2020-01-01T00:00:00Z"`, most: 4},
	{consumer: `"filter_subjects":["s.0","s.1"]`, subjects: 2, most: 4},
	{consumer: `"ack_wait":1000000000,"sample_freq":"100%"`, most: 4},
	{consumer: `"max_deliver":5,"backoff":[1000000000],"metadata":{"weir.nak_backoff":"true"}`, most: 4},
	{consumer: `"max_deliver":5,"filter_subject":"s.*","metadata":{"weir.dead_letter_subject":"s.dead.letters"}`, refuse: true, most: 9},
	{consumer: `"max_waiting":2,"max_batch":250,"max_bytes":1048576`, most: 4},
	{consumer: `"max_ack_pending":100`, workers: 50, most: 40},
	{consumer: bySubject, subjects: 100, workers: 50, most: 40},
	{consumer: onlyHeaders, most: 6},
	{consumer: onlyHeaders, cold: true, scoped: true, most: 6},
	{consumer: onlyHeaders, refuse: true, most: 13},
	{consumer: onlyHeaders, workers: 50, live: true, most: 5},
	{consumer: onlyHeaders, pull: `"batch":1`, workers: 50, most: 65},
	{consumer: onlyHeaders + "," + bySubject, subjects: 100, most: 40},
	{consumer: groupPolicy + `"overflow"`, pull: inGroup + `"min_pending":1,"min_ack_pending":1,"batch":10`, workers: 50, most: 6},
	{consumer: groupPolicy + `"prioritized"`, pull: inGroup + `"priority":1,"batch":1`, workers: 50, most: 65},
	{consumer: groupPolicy + `"prioritized",` + onlyHeaders, pull: inGroup + `"batch":10`, workers: 50, most: 6},
	{consumer: groupPolicy + `"pinned_client","priority_timeout":` + anHour, pull: inGroup + `"id":""`, most: 5},

	{consumer: `"max_ack_pending":1`, messages: 50, most: 50, why: "each delivery has to follow the previous ack in the log"},
	{consumer: bySubject, subjects: 1, messages: 50, most: 50, why: "each delivery has to follow the previous ack of its subject"},
	{consumer: `"replay_policy":"original"`, messages: 50, most: 75, why: "each gap is counted from the previous delivery"},
	{consumer: `"max_deliver":2`, pull: `"batch":1`, workers: 1, messages: 50, most: 50, why: noCredit},
	{consumer: `"ack_policy":"all"`, pull: `"batch":1`, workers: 1, messages: 50, most: 50, why: noCredit},
	{consumer: noAcks, pull: `"batch":1`, workers: 1, messages: 50, most: 50, why: noCredit},
	{consumer: groupPolicy + `"pinned_client"`, pull: inGroup + `"batch":1`, messages: 50, most: 50, why: noCredit},
}

var readRows = []optionRow{
	{pull: `"batch":1`, workers: 1, most: 80},
	{pull: `"batch":1`, consumer: `"max_deliver":5`, workers: 1, most: 80},
	{pull: `"batch":1,` + mebibytePull, workers: 1, messages: 50, most: 50, why: noCredit},
	{pull: reachedPull, size: 300, workers: 50, most: 8},
	{pull: reachedPull, size: 3000, workers: 50, most: 45},
	{pull: reachedPull, size: 300, workers: 50, live: true, most: 9},
	{pull: reachedPull, size: 300, workers: 50, scoped: true, most: 12},
	{pull: reachedPull, size: 5000, workers: 50, consumer: onlyHeaders, most: 15},
	{pull: mebibytePull, size: 300, workers: 1, live: true, consumer: onlyHeaders + "," + syncedOrdered, most: 7},
	{pull: inGroup + reachedPull, size: 300, workers: 50, consumer: groupPolicy + `"overflow"`, most: 6},
	{consumer: noAcks, most: 4},
	{consumer: noAcks, stream: `"retention":"interest"`, most: 4},
	{consumer: noAcks, pull: mebibytePull, live: true, messages: 50, most: 51, why: noRuns},
	{consumer: syncedOrdered, pull: mebibytePull, live: true, messages: 50, most: 51, why: noRuns},
	{consumer: noAcks + "," + onlyHeaders, pull: reachedPull, workers: 1, messages: 50, most: 51, why: noRuns},
	{consumer: `"deliver_subject":"push"`, most: 3},
	{consumer: `"deliver_subject":"push","deliver_group":"q"`, most: 3},
	{consumer: `"deliver_subject":"push","flow_control":true,"idle_heartbeat":5000000000`, most: 3},
	{consumer: `"deliver_subject":"push","rate_limit_bps":80000000`, most: 3},
}

// irrelevantOptions need no row.
var irrelevantOptions = map[string][]string{
	"pull": {"weir_served"}, // set only by servers
	"consumer": {
		"name", "description",
		"pause_until",        // nothing is delivered meanwhile
		"direct", "sourcing", // set only by servers
	},
	"stream": {
		"name", "description", "subjects", "placement", "first_seq",
		"num_replicas",                                                            // the rows run with one replica and with three
		"max_consumers", "consumer_limits", "sealed", "deny_delete", "deny_purge", // these only refuse requests
		"allow_direct", "mirror_direct", // TestSyncsAndRoundTripsOfRequests has the gets
	},
	"source": {
		"external", // the scenario fast-mirrors checks that such a copy keeps up
		"consumer", // it only replaces the consumer that the copy of a work queue has anyway
	},
	"header": {
		"Nats-Required-Api-Level", "Nats-Trace-Only", // these only keep a message from being stored
		"Weir-Original-Msg-Id", // only workers read it
		// The others are set by servers.
		"Weir-Hide-Last-Msg-Id",
		"Nats-Counter-Sources", "Nats-Marker-Reason", "Nats-Stream-Source", "Nats-Stream-Identity", "Nats-Request-Info", "Nats-Server-Xkey",
		"Nats-Schedule-Next", "Nats-Scheduler", "Nats-Stream", "Nats-Subject", "Nats-Sequence", "Nats-Time-Stamp", "Nats-Last-Sequence",
		"Nats-Num-Pending", "Nats-UpTo-Sequence", "Nats-Msg-Size", "Nats-Last-Consumer", "Nats-Last-Stream", "Nats-Consumer-Stalled",
		"Nats-Pending-Messages", "Nats-Pending-Bytes", "Nats-Pin-Id", "Nats-Response-Type", "Nats-Trace-Hop", "Nats-Trace-Origin-Account",
		"Weir-Stream-Shared", "Weir-Resume-After", "Weir-Stream-Lineage", "Weir-Release", "Weir-Chunks-Sent", "Weir-Unserved",
		"Weir-Stream-Retention", "Weir-Selection-End", "Weir-Captured", "Weir-Crossing",
		"Weir-Limited-Client", "Weir-Guarded-Response",
	},
}

func TestSyncsOfABacklogUnderEachOption(t *testing.T) {
	gate.Only(t, "tries many cases")

	for _, row := range publishRows {
		row.check(t, "publish", optionRow.publish)
	}
	for _, row := range copyRows {
		row.size = copiedSize
		row.check(t, "copy", optionRow.replicate)
	}
	for _, row := range consumerRows {
		row.check(t, "read", optionRow.read)
		row.pull = strings.TrimPrefix(row.pull+","+mebibytePull, ",")
		row.check(t, "read", optionRow.read)
	}
	for _, row := range readRows {
		row.check(t, "read", optionRow.read)
	}
}

// check runs a row on a single server, and through a follower of three.
func (row optionRow) check(t *testing.T, kind string, run func(optionRow, *caller) price) {
	t.Run(fmt.Sprint(kind, "/", row), func(t *testing.T) {
		if costly := 10*row.most > row.count(); costly != (row.why != "") {
			t.Errorf("%d syncs for %d messages have the reason %q", row.most, row.count(), row.why)
		}

		sizes := []int{1, 3}
		if row.scoped || row.cold || strings.Contains(row.stream, "async") {
			sizes = sizes[:1]
		}
		for _, servers := range sizes {
			l := newLockstep(t, servers, strings.TrimSuffix(","+row.stream, ","))
			got := run(row, l.caller(l.leader+1))
			if got.syncs > row.most {
				t.Errorf("on %d servers, %d messages take %d syncs, want at most %d", servers, row.count(), got.syncs, row.most)
			}
		}
	})
}

func TestEachOptionHasARowOfSyncs(t *testing.T) {
	var pulls, consumers, streams, copies, headers string
	for _, row := range slices.Concat(publishRows, copyRows, consumerRows, readRows) {
		pulls += row.pull
		consumers += row.consumer
		streams += row.stream + row.copy
		copies += row.copy
		headers += "|" + row.headers
	}

	for _, kind := range []struct {
		name, rows, form string
		options          []string
	}{
		{name: "pull", rows: pulls, form: `"%s":`, options: jsonFields[jsapi.PullRequest]()},
		{name: "consumer", rows: consumers, form: `"%s":`, options: jsonFields[jsapi.ConsumerConfig]()},
		{name: "stream", rows: streams, form: `"%s":`, options: jsonFields[jsapi.StreamConfig]()},
		{name: "source", rows: copies, form: `"%s":`, options: jsonFields[jsapi.StreamSource]()},
		{name: "metadata", rows: consumers + streams, form: `"weir.%s":`, options: declaredIn(t, "jsapi/*.go", `= ExtensionPrefix \+ "(\w+)"`)},
		{name: "header", rows: headers, form: "|%s:", options: declaredIn(t, "header/names.go", `= "((?:Nats|Weir|KV)-[\w-]*\w)"`)},
	} {
		for _, option := range kind.options {
			hasRow := strings.Contains(kind.rows, fmt.Sprintf(kind.form, option))
			if !hasRow && !slices.Contains(irrelevantOptions[kind.name], option) {
				t.Errorf("the %s option %s needs either a row, or an entry in irrelevantOptions", kind.name, option)
			}
		}
	}
}

// jsonFields returns the names under which the fields of a struct are encoded.
func jsonFields[T any]() (names []string) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); field.IsExported() && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

// declaredIn returns what the group of a pattern matches in some files below model.
func declaredIn(t *testing.T, files, pattern string) (names []string) {
	paths, _ := filepath.Glob("../../model/" + files)
	for _, path := range paths {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s matches nothing in model/%s", pattern, files)
	}
	return names
}

func TestWorkersWithMaxBytesEachGetTheirShare(t *testing.T) {
	for _, row := range []optionRow{
		{pull: mebibytePull},
		{pull: mebibytePull, plain: 1},
		{pull: mebibytePull, plain: 9},
		{pull: mebibytePull, consumer: noAcks, plain: 5},
		{pull: mebibytePull, consumer: `"max_ack_pending":7`},
		{pull: mebibytePull, consumer: `"max_ack_pending":7`, plain: 5},
		{pull: mebibytePull, consumer: bySubject, subjects: 3},
		{pull: mebibytePull, consumer: onlyHeaders, plain: 5},
		{pull: inGroup + mebibytePull, consumer: groupPolicy + `"overflow",` + bySubject, subjects: 3},
	} {
		row.workers, row.messages, row.live = 10, 200, true
		t.Run(row.String(), func(t *testing.T) {
			_, workers := row.readBy(newLockstep(t, 1, "").caller(0))
			for i, w := range workers {
				if even := row.messages / row.workers; w.total < even/2 {
					t.Errorf("worker %d gets %d messages, and an even share is %d", i, w.total, even)
				}
			}
		})
	}
}
