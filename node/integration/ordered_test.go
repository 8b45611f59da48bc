package integration

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/storage"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

// expectDeliveries checks what has been delivered since the last call, as pairs of stream and consumer sequence.
func (c *caller) expectDeliveries(want string) {
	c.l.t.Helper()
	c.l.settle()
	var got []string
	for _, subject := range ackSubjects.FindAllString(c.rig.read(c.id), -1) {
		at, _ := jsapi.ParseAckReply(subject)
		got = append(got, fmt.Sprintf("%d/%d", at.StreamSeq, at.ConsumerSeq))
	}
	if strings.Join(got, " ") != want {
		c.l.t.Fatalf("the deliveries are %v, want %s", got, want)
	}
}

// eachAge runs a test on a single server, and in a cluster before and after a consumer is recorded. The stream has two messages. Both
// clients are on a follower.
func eachAge(t *testing.T, fields string, test func(t *testing.T, reader, admin *caller, age func())) {
	for _, c := range []struct {
		name           string
		servers, ticks int
	}{{"single", 1, 20}, {"young", 3, 0}, {"recorded", 3, 20}} {
		t.Run(c.name, func(t *testing.T) {
			l := newLockstep(t, c.servers, fields)
			l.fill(2, 2)
			test(t, l.caller(l.leader+1), l.caller(l.leader+1), func() { l.run(c.ticks) })
		})
	}
}

func TestOrderedConsumerShowsInListsLimitsAndAdvisories(t *testing.T) {
	eachAge(t, `,"max_consumers":1`, func(t *testing.T, reader, admin *caller, age func()) {
		events := admin.l.caller(admin.l.leader)
		events.rig.send(events.id, "SUB $JS.EVENT.ADVISORY.CONSUMER.> 2\r\n")
		reader.ask(createC, reader.watcher(""), "<2>")
		age()

		admin.ask(createC, reader.watcher(""), `"delivered":{"consumer_seq":2,"stream_seq":2`)
		admin.ask(infoC, "", `"push_bound":true`)
		admin.ask("$JS.API.CONSUMER.NAMES.S", "", `"consumers":["C"]`)
		admin.ask("$JS.API.STREAM.INFO.S", "", `"consumer_count":1`)
		admin.ask("$JS.API.INFO", "", `"consumers":1`)
		admin.ask(createC+"2", orderedConsumer(""), "maximum consumers")
		admin.ask(createC+"2", `{"stream_name":"S","config":{"durable_name":"C2"}}`, "maximum consumers")

		admin.ask(deleteC, "", `"success":true`)
		admin.l.run(20)
		admin.ask("$JS.API.STREAM.INFO.S", "", `"consumer_count":0`)
		if got := events.received(); strings.Count(got, "CREATED.S.C") != 1 || strings.Count(got, "DELETED.S.C") != 1 {
			t.Errorf("the advisories are %s", got)
		}
	})
}

func TestOrderedConsumersRaceForTheLastPlace(t *testing.T) {
	durable := `{"stream_name":"S","config":{"ack_policy":"explicit"}}`
	for _, second := range []string{durable, orderedConsumer("")} {
		eachAge(t, `,"max_consumers":2`, func(_ *testing.T, reader, admin *caller, age func()) {
			reader.ask(createC, reader.watcher(""), "<2>")
			age()

			admin.publish(createC+"2", admin.inbox, durable)
			admin.ask(createC+"3", second, "maximum consumers")
			admin.l.run(20)
			admin.ask("$JS.API.CONSUMER.NAMES.S", "", `"consumers":["C","C2"]`)
		})
	}
}

func TestOrderedConsumerCanBeChanged(t *testing.T) {
	for _, change := range []struct{ name, subject, body, response, deliveries string }{
		{"update", createC, orderedConsumer(`,"filter_subject":"s.1"`), `"filter_subject":"s.1"`, "4/3"},
		{"pause", "$JS.API.CONSUMER.PAUSE.S.C", `{"pause_until":"2100-01-01T00:00:00Z"}`, `"paused":true`, ""},
		{"reset", "$JS.API.CONSUMER.RESET.S.C", `{"seq":2}`, `"delivered":{"consumer_seq":0,"stream_seq":1}`, "2/1 3/2 4/3"},
	} {
		t.Run(change.name, func(t *testing.T) {
			eachAge(t, "", func(_ *testing.T, reader, admin *caller, age func()) {
				reader.ask(createC, orderedConsumer(""), `"created"`)
				reader.publish(nextC, reader.inbox, "10")
				reader.expectDeliveries("1/1 2/2")
				age()

				admin.ask(change.subject, change.body, change.response)
				admin.ask("s.0", "", `"seq":3`)
				admin.ask("s.1", "", `"seq":4`)
				reader.expectDeliveries(change.deliveries)
			})
		})
	}
}

func TestOrderedConsumerHoldsMessagesOnceRetentionIsByInterest(t *testing.T) {
	eachAge(t, "", func(_ *testing.T, reader, admin *caller, age func()) {
		reader.ask(createC, orderedConsumer(""), `"created"`)
		age()
		reader.ask(nextC, "1", "<1>")

		admin.ask("$JS.API.STREAM.UPDATE.S", admin.l.config(`,"retention":"interest"`), `"retention":"interest"`)
		admin.l.run(2)
		admin.ask("$JS.API.STREAM.INFO.S", "", `"messages":1,`)
		reader.ask(nextC, "1", "<2>")
		admin.ask("$JS.API.STREAM.INFO.S", "", `"messages":0,`)
	})
}

func TestOrderedConsumerLetsItsClientReadTheResponseFirst(t *testing.T) {
	l := newLockstep(t, 1, "")
	c := l.caller(0)
	for range 3 {
		c.ask("s.0", strings.Repeat("x", 128<<10), `"seq"`)
	}

	c.ask(createC, c.watcher(""), `"created"`)
	c.expectDeliveries("1/1")
	l.run(1)
	c.expectDeliveries("2/2 3/3")
}

func TestOrderedConsumerEndsWhenInactive(t *testing.T) {
	eachAge(t, "", func(_ *testing.T, reader, admin *caller, _ func()) {
		reader.ask(createC, strings.Replace(orderedConsumer(""), "60000000000", "1000000000", 1), `"created"`)
		admin.l.run(40)
		admin.ask("$JS.API.STREAM.INFO.S", "", `"consumer_count":0`)
	})
}

func TestOrderedConsumerWorksOnAFullDisk(t *testing.T) {
	for _, reserve := range []int64{0, 256 << 10} {
		l := newLockstep(t, 1, "")
		r := l.rigs[0]
		r.storage = storage.Options{ReserveBytes: reserve / 2, LogReserveBytes: reserve}
		r.storage.Log.SegmentBytes = 1 << 20
		r.restart()
		l.fill(2, 2)
		reader, writer := l.caller(0), l.caller(0)
		reader.ask(createC, orderedConsumer(""), `"created"`)

		r.disk.SetCapacity(r.disk.Used() + 1<<20)
		for range 10 {
			for range 20 {
				writer.publish("s.big", writer.inbox, strings.Repeat("x", 100<<10))
			}
			l.run(1)
		}
		writer.await("insufficient resources")

		reader.ask(nextC, "2", "<2>")
		reader.ask(deleteC, "", `"success":true`)
		reader.ask(createC, reader.watcher(`,"filter_subject":"s.1"`), "<2>")
	}
}

func TestOrderedConsumerThatSelectsManyGoesThroughTheLog(t *testing.T) {
	l := newLockstep(t, 1, "")
	l.fill(stream.LocalSelectedMax+1, stream.LocalSelectedMax+1)
	c := l.caller(0)

	const lasts = `,"deliver_policy":"last_per_subject","filter_subject":`
	many := c.ask(createC, orderedConsumer(lasts+`"s.*"`), fmt.Sprintf(`"num_pending":%d`, stream.LocalSelectedMax+1))
	few := c.ask(createC+"2", orderedConsumer(lasts+`"*.7"`), `"num_pending":1`)
	if many.syncs != 1 || few.syncs != 0 {
		t.Errorf("all subjects take %d syncs and one takes %d, want 1 and 0", many.syncs, few.syncs)
	}
}

func TestOrderedConsumerGetsOverAChangeOfLeader(t *testing.T) {
	stepDown := func(l *lockstep) { l.expect(l.leader, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`) }
	crash := func(l *lockstep) { l.kill(l.leader) }
	for _, c := range []struct {
		name          string
		before, after int // ticks around the last delivery
		change        func(*lockstep)
		deliveries    string
	}{
		{"step-down at once", 0, 0, stepDown, "4/4"},
		{"step-down ahead of the record", 20, 0, stepDown, "4/4"},
		{"crash of a young watcher's leader", 0, 1, crash, "4/4"},
		{"crash while idle", 20, 20, crash, "4/4"},
		{"crash ahead of the record", 20, 0, crash, "4/4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLockstep(t, 3, "")
			l.fill(2, 2)
			reader, writer := l.caller(l.leader+1), l.caller(l.leader+1)
			reader.ask(createC, reader.watcher(""), "<2>")
			l.run(c.before)
			writer.ask("s.0", "", `"seq":3`)
			reader.expectDeliveries("1/1 2/2 3/3")
			l.run(c.after)

			c.change(l)
			l.run(30)
			writer.ask("s.0", "", `"seq":4`)
			reader.expectDeliveries(c.deliveries)

			l.run(20)
			before := l.appends()
			l.run(20)
			if n := l.appends() - before; n > 0 {
				t.Errorf("an idle watcher causes %d appends", n)
			}
		})
	}
}

func TestOrderedConsumerWhoseClientCannotStartOverSurvivesACrash(t *testing.T) {
	for _, c := range []struct{ name, old, new, first, second string }{
		{"new messages", `"all"`, `"new"`, "2/1", "3/2"},
		{"last message", `"all"`, `"last"`, "1/1 2/2", "3/3"},
		{"no heartbeats", `"flow_control":true,"idle_heartbeat":5000000000,`, "", "1/1 2/2", "3/3"},
		{"replicas of the stream", `"num_replicas":1,`, "", "1/1 2/2", "3/3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLockstep(t, 3, "")
			l.fill(1, 1)
			reader, writer := l.caller(l.leader+1), l.caller(l.leader+1)
			reader.ask(createC, strings.Replace(reader.watcher(`,"deliver_policy":"all"`), c.old, c.new, 1), `"created"`)
			writer.ask("s.0", "", `"seq":2`)
			reader.expectDeliveries(c.first)

			l.kill(l.leader)
			l.run(30)
			writer.ask("s.0", "", `"seq":3`)
			reader.expectDeliveries(c.second)
		})
	}
}

func TestOrderedConsumerWithoutARecordIsToldOfItsEnd(t *testing.T) {
	l := newLockstep(t, 3, "")
	l.fill(2, 2)
	reader := l.caller(l.leader)
	reader.ask(createC, reader.watcher(""), "<2>")

	l.kill((l.leader + 1) % 3)
	l.kill((l.leader + 2) % 3)
	l.run(80) // the leader steps down, and then waits in vain for a successor that could continue
	reader.await("Nats-Last-Consumer: 3")
}

// An ordered consumer and a twin on disk, which goes through the log, deliver the same whatever happens to the stream.
func TestOrderedConsumerAgreesWithALoggedTwin(t *testing.T) {
	gate.Only(t, "tries many cases")

	rapid.Check(t, func(draws *rapid.T) {
		pick := func(options ...string) string { return rapid.SampledFrom(options).Draw(draws, "option") }
		l := newLockstep(t, 1, pick("", `,"max_msgs":9`, `,"max_msgs_per_subject":1`, `,"max_msgs_per_subject":2`))
		l.fill(12, 6)
		c := l.caller(0)
		request := func(to, body string) string {
			c.rig.pub(c.id, to, c.inbox, body)
			return c.rig.read(c.id)
		}

		config := orderedConsumer(`,"deliver_policy":` + pick(`"all"`, `"new"`, `"last"`, `"last_per_subject"`, `"by_start_sequence","opt_start_seq":15`) +
			pick(`,"filter_subject":"s.>"`, `,"filter_subject":"s.1"`, `,"filter_subjects":["s.1","s.2","s.3"]`))
		c.ask(createC+"1", config, `"created"`)
		c.ask(createC+"2", strings.Replace(config, "true", "false", 1), `"created"`)

		for range 30 {
			switch pick("publish", "fetch", "publish", "fetch", "delete", "purge", "hand over") {
			case "publish":
				request(pick("s.0", "s.1", "s.2"), "x")
			case "delete":
				request("$JS.API.STREAM.MSG.DELETE.S", fmt.Sprintf(`{"seq":%d,"no_erase":true}`, rapid.IntRange(6, 20).Draw(draws, "seq")))
			case "purge":
				request("$JS.API.STREAM.PURGE.S", pick(`{"filter":"s.2"}`, `{"keep":4}`, `{"filter":"*.1","keep":1}`, ""))
			case "hand over":
				request("$JS.API.CONSUMER.PAUSE.S.C"+pick("2", "2", "1"), "")
			case "fetch":
				c.rig.read(c.id)
				local, logged := request(nextC+"1", `{"batch":1,"no_wait":true}`), request(nextC+"2", `{"batch":1,"no_wait":true}`)
				if strings.ReplaceAll(local, ".C1.", ".C2.") != logged {
					draws.Fatalf("it delivers %q, its twin %q", local, logged)
				}
			}
		}
	})
}
