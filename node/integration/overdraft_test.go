package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/gate"
)

const (
	quotaBytes = 1 << 20
	// overdraftBytes is by how much a small limit may be exceeded.
	overdraftBytes = 1 << 20
	// The large message takes most of the quota, so that two more of them exceed the overdraft.
	largeBytes = 700_000
	smallCount = 12
)

func withQuota(l *jsapi.Limits) { l.Account.MaxStore = quotaBytes }

func deleteText(stream string, seq int) string {
	return publishText("$JS.API.STREAM.MSG.DELETE."+stream, "", fmt.Sprintf(`{"seq":%d,"no_erase":true}`, seq))
}

// TestWrongEstimatesEndAtTheOverdraft has a stream whose oldest message is large. In each round a large publish seems to displace that
// message, which stays all the same.
func TestWrongEstimatesEndAtTheOverdraft(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	large := strings.Repeat("x", largeBytes)
	byCount, bySubject := fmt.Sprintf(`"max_msgs":%d`, 1+smallCount), fmt.Sprintf(`"max_msgs_per_subject":%d`, 1+smallCount)
	ownSubject := func(i int) string { return fmt.Sprint("s.", i) }
	sameSubject := func(int) string { return "s.0" }
	remove := func(round int) string { return deleteText("S", 1+round) }
	for _, c := range []struct {
		name, options string
		subject       func(i int) string
		ahead         func(round int) string
	}{
		{name: "delete at max_msgs", options: byCount, subject: ownSubject, ahead: remove},
		{name: "delete in a history", options: bySubject, subject: sameSubject, ahead: remove},
		{name: "purge of a subject", options: byCount, subject: ownSubject, ahead: func(round int) string {
			return publishText("$JS.API.STREAM.PURGE.S", "", fmt.Sprintf(`{"filter":"s.%d"}`, round))
		}},
	} {
		for form, fields := range map[string]string{ // order-free: independent cases
			"single": "", "atomic": "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1",
		} {
			for kind, limit := range map[string]func(*jsapi.Limits){ // order-free: independent cases
				"account": withQuota, "server": func(l *jsapi.Limits) { l.ServerMaxStore = largeBytes },
			} {
				t.Run(c.name+"/"+form+"/"+kind, func(t *testing.T) {
					s, r := singleStoreClient(t, limit)
					s.create("S", `"subjects":["s.*"],"allow_atomic":true,`+c.options)
					s.succeed(publishText("s.0", "", large[:largeBytes-1000]))
					for i := 1; i <= smallCount; i++ {
						s.succeed(publishText(c.subject(i), "", ""))
					}
					for round := 1; round <= smallCount; round++ {
						s.send(c.ahead(round) + publishText("s.0", fields, large[:largeBytes-2000]))
					}
					expectWithinOverdraft(t, r)
				})
			}
		}
	}
}

func expectWithinOverdraft(t *testing.T, r *rig) {
	t.Helper()
	if held := r.firstStream().Bytes(); held > quotaBytes+overdraftBytes {
		t.Errorf("the stream holds %d bytes, with a limit of %d", held, quotaBytes)
	}
}

// The estimate cannot know the subject that a random transform will choose.
func TestRandomSubjectsEndAtTheOverdraft(t *testing.T) {
	s, r := singleStoreClient(t, withQuota)
	const options = `"subjects":["s.*"],"max_msgs_per_subject":1`
	large := publishText("s.0", "", strings.Repeat("x", largeBytes))
	s.create("S", options)
	s.succeed(large)
	s.succeed(publishText("$JS.API.STREAM.UPDATE.S", "", `{"name":"S",`+options+`,"subject_transform":{"src":"s.*","dest":"s.{{random(1000)}}"}}`))
	for range smallCount {
		s.send(large)
	}
	expectWithinOverdraft(t, r)
}

// TestRaisedLimitEndsAtTheOverdraft sends a burst that the stream applies after an update, which lets it keep all messages.
func TestRaisedLimitEndsAtTheOverdraft(t *testing.T) {
	for _, limit := range []string{`"max_msgs":1`, `"max_msgs_per_subject":1`, fmt.Sprintf(`"max_bytes":%d`, quotaBytes)} {
		t.Run(limit, func(t *testing.T) {
			s, r := singleStoreClient(t, withQuota)
			large := publishText("S", "", strings.Repeat("x", largeBytes))
			s.create("S", limit)
			s.succeed(large)

			catalog, stream := r.replica(meta.Group).Machine().(*meta.Machine), r.firstStream()
			r.roundsMax = 2 // one round of disk operations at a time
			s.send(publishText("$JS.API.STREAM.UPDATE.S", "", `{"name":"S"}`))
			for range 10 {
				if catalog.ByGroup(meta.FirstGroup).Version == stream.ConfigVersion() {
					r.settle()
				}
			}
			if catalog.ByGroup(meta.FirstGroup).Version == stream.ConfigVersion() {
				t.Fatal("the update is not between the catalog and the stream")
			}

			r.roundsMax = 0
			s.send(strings.Repeat(large, 5))
			expectWithinOverdraft(t, r)
		})
	}
}

// TestServerBeyondItsOverdraftTakesReplacementsAndDeletes lets one message take the server far beyond its limit, as a lowered limit would.
func TestServerBeyondItsOverdraftTakesReplacementsAndDeletes(t *testing.T) {
	s, _ := singleStoreClient(t, func(l *jsapi.Limits) { l.ServerMaxStore = 100_000 })
	s.create("KV_locks", `"subjects":["lock.*"],"max_msgs_per_subject":1,"discard":"new","allow_msg_ttl":true`)
	s.create("KV_history", `"subjects":["key.*"],"max_msgs_per_subject":2,"discard":"new","allow_rollup_hdrs":true`)
	s.create("BYTES", `"max_bytes":1000,"retention":"workqueue"`)
	s.create("MSGS", `"max_msgs":3`)
	s.create("LOG", `"allow_atomic":true`)

	value := strings.Repeat("x", 200)
	steady := strings.Repeat(publishText("key.a", "", value)+publishText("BYTES", "", value)+publishText("MSGS", "", value), 10)
	renew := func(revision int) string {
		return publishText("lock.a", fmt.Sprint("Nats-Expected-Last-Subject-Sequence: ", revision), "me")
	}
	s.succeed(steady + renew(0) + publishText("lock.b", "", value) + publishText("lock.c", "", value))
	const batch = "Nats-Batch-Id: b\r\nNats-Batch-Sequence: "
	s.succeed(publishText("LOG", batch+"1", strings.Repeat("x", largeBytes)) +
		publishText("LOG", batch+"2\r\nNats-Batch-Commit: 1", strings.Repeat("x", largeBytes)))
	s.expect(publishText("LOG", "", ""), 1, `"err_code":10023`)

	s.succeed(steady)
	s.succeed(deleteText("KV_locks", 3) + renew(1) + renew(4) + publishText("lock.b", "KV-Operation: DEL", ""))
	s.succeed(publishText("key.a", "KV-Operation: PURGE\r\nNats-Rollup: sub", ""))
	s.succeed(publishText("$JS.API.STREAM.PURGE.LOG", "", ""))
	s.succeed(publishText("LOG", "", value))
}

func TestDoubtfulWriteMayUseTheOverdraft(t *testing.T) {
	s, _ := singleStoreClient(t, func(l *jsapi.Limits) { l.Account.MaxStore = 10_000 })
	s.create("JOBS", `"max_msgs":3,"retention":"workqueue"`)
	s.create("LOG", `"max_msgs":-1`)
	jobs := strings.Repeat(publishText("JOBS", "", strings.Repeat("x", 200)), 10)
	s.succeed(jobs)
	s.fill("LOG")
	s.succeed(jobs)
}
