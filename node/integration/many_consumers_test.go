package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
)

// runMoving is runUntil for a stream whose messages visit all its consumers. It also checks the visits of each step.
func (r *pendingRig) runMoving(text string, done func(*consumer.State) bool) {
	r.t.Helper()
	const visitsMax = 400_000
	moved := func() uint64 { // messages that were stored, and those that were removed
		state := r.machine.State()
		return 2*state.LastSeq - state.Msgs
	}
	before := moved()
	r.afterStep = func() {
		now := moved()
		if visits := (now - before) * uint64(r.machine.State().Consumers); visits > visitsMax {
			r.t.Fatalf("a step visits %d consumers, want at most %d", visits, visitsMax)
		}
		before = now
	}
	r.runUntil(text, done)
	r.afterStep = nil
}

func TestBurstsForManyConsumersAreSpreadOverSteps(t *testing.T) {
	gate.Only(t, "builds a large state")

	const consumers, messages, explicit = jsapi.ConsumersDefaultMax, 1000, `"ack_policy":"explicit"`
	burst := strings.Repeat("PUB s.0 0\r\n\r\n", messages)
	for _, c := range []struct{ name, stream, consumer string }{
		{"publishes", "", explicit},
		{"in memory", `,"storage":"memory"`, explicit},
		{"with a filter", "", explicit + `,"filter_subjects":["s.0","s.1"]`},
		{"beyond a limit", `,"max_msgs_per_subject":1`, `"ack_policy":"none"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, c.stream, 0)
			r.fill(consumers, c.consumer)
			r.runMoving(burst, func(s *consumer.State) bool { return s.LastSeq() == messages })
		})
	}
	t.Run("acks that remove messages", func(t *testing.T) {
		r := newPendingRig(t, `,"retention":"interest"`, messages)
		r.fill(1, explicit)
		var acks strings.Builder
		for i := 1; i <= messages; i++ {
			r.pub(1, "$JS.API.CONSUMER.CREATE.S.late"+itoa(i), "", `{"stream_name":"S","config":{"deliver_policy":"new",`+explicit+"}}")
			fmt.Fprintf(&acks, "PUB $JS.ACK.S.c0.1.%d.%[1]d.1.0 0\r\n\r\n", i)
		}
		r.runMoving(acks.String(), func(*consumer.State) bool { return r.machine.State().Msgs == 0 })
	})
	t.Run("deliveries and their eviction", func(t *testing.T) {
		const kept = 50
		r, burst := newPendingRig(t, `,"max_msgs":`+itoa(kept), 0), strings.Repeat("PUB s.0 0\r\n\r\n", kept)
		r.fill(consumers, explicit)
		for i := range consumers {
			r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c"+itoa(i), "out", itoa(kept))
		}
		r.runMoving(burst, pendingAre(kept))
		r.runMoving(burst, pendingAre(0))
	})
}

// Each message changes all consumers, so no pass of the checkpoint would leave fewer of them to encode than the one before.
func TestEntriesWaitForTheLastPassOfACheckpoint(t *testing.T) {
	gate.Only(t, "builds a large state")

	const consumers = 6
	r := newPendingRig(t, "", 30_000) // each consumer fills a slice
	r.fill(consumers, `"ack_policy":"explicit"`)
	saved := uint64(0)
	r.submitted = func(ops []event.Op) {
		for _, op := range ops {
			if op.Kind == event.Save && op.Group != meta.Group {
				saved = op.Save.Update.Index
			}
		}
	}
	r.now.Mono += 11e9 // an idle stream is checkpointed
	r.step(nil)
	var applied []uint64
	for saved == 0 && len(applied) < 1000 {
		r.step(r.parse("PUB s.0 0\r\n\r\n"))
		applied = append(applied, r.machine.Applied())
	}
	// One step for each consumer, or else the last one has encoded several.
	if at := slices.Index(applied, saved); at <= 0 || len(applied)-at < consumers-1 {
		t.Fatalf("the checkpoint is of index %d; the steps have applied %d", saved, applied)
	}
	want := uint64(r.messages + len(applied))
	r.runUntil("", func(s *consumer.State) bool { return s.LastSeq() == want })
	r.restart()
	r.node.Engine().EachReplica(func(_ ident.Group, rep *replica.Replica) { r.machine, _ = rep.Machine().(*stream.Machine) })
	r.runUntil("", func(s *consumer.State) bool {
		return s.NumPending() == uint64(len(applied)) && s.NumAckPending() == r.messages
	})
}

// step runs one step with the results of the last one's storage operations.
func (r *pendingRig) step(inputs []event.Input) {
	inputs = append(inputs, event.Input{Kind: event.Woke})
	for _, c := range r.node.Storage().Do(r.ops, nil) {
		inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
	}
	r.ops = nil
	r.now.Mono, r.now.Wall = r.now.Mono+1e6, r.now.Wall+1e6
	r.node.StepAll(inputs)
}

func TestBackupRecordsManyConsumersInSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	const consumers, messages = 10, 40_000
	r := newPendingRig(t, "", messages)
	r.fill(consumers, `"ack_policy":"explicit"`)
	for _, c := range []struct {
		name, meanwhile string
	}{{"in an idle stream", ""}, {"before a purge", apiCall("STREAM.PURGE.S", "")}} {
		packed, before := 0, r.machine.Visits()
		r.submitted = func(ops []event.Op) {
			for _, op := range ops {
				for i := 0; op.Kind == event.Pack && i < len(op.Pack.Consumers); i++ {
					if packed++; len(op.Pack.Consumers[i].Capture.Progress().Pending) != messages {
						t.Errorf("%s: consumer %d lacks pending messages", c.name, i)
					}
					op.Pack.Consumers[i].Capture = nil // packing them takes long
				}
			}
		}
		r.runUntil(apiCall("STREAM.SNAPSHOT.S", `{"deliver_subject":"out"}`)+c.meanwhile, func(s *consumer.State) bool {
			return packed == consumers && (c.meanwhile == "" || s.NumAckPending() == 0)
		})
		if work := r.machine.Visits() - before; work <= consumerWorkMax {
			t.Errorf("%s: %d visits would fit into one step", c.name, work)
		}
	}
}

// publishPending publishes a message that many times, and delivers all to each consumer.
func (r *pendingRig) publishPending(message string, times int) {
	r.messages = 0
	for range times / 100 {
		r.send(1, strings.Repeat(message, 100))
	}
	for _, c := range r.machine.Consumers() {
		r.runUntil(fmt.Sprintf("PUB $JS.API.CONSUMER.MSG.NEXT.S.%s out %d\r\n%d\r\n", c.Name(), len(itoa(times)), times),
			func(*consumer.State) bool { return c.NumAckPending() == times })
		r.read(1)
	}
}

func TestLimitsRemoveWhatManyConsumersHavePendingInSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	const consumers, messages, plain = 50, 1500, "PUB s.0 0\r\n\r\n" // more than one page of the index
	sized := func(bytes int) string { return "PUB s.1 " + itoa(bytes) + "\r\n" + strings.Repeat("x", bytes) + "\r\n" }
	for _, c := range []struct {
		name, stream, message, then string
		seconds                     int64
	}{
		{"max_age", `,"max_age":50000000000`, plain, "", 60},
		{"max_age behind a publish", `,"max_age":50000000000`, plain, plain, 60},
		{"TTL", `,"allow_msg_ttl":true`, withFields("s.0", "Nats-TTL: 50"), "", 60},
		{"TTL with a marker", `,"allow_msg_ttl":true,"subject_delete_marker_ttl":9000000000`, withFields("s.0", "Nats-TTL: 50"), "", 60},
		{"a large message", `,"max_bytes":50000`, plain, sized(49_950), 0},
		{"medium messages behind a publish", `,"max_bytes":50000`, plain, plain + sized(25_000) + sized(25_000), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, c.stream, 0)
			r.fill(consumers, `"ack_policy":"explicit"`)
			r.publishPending(c.message, messages)
			r.now.Mono, r.now.Wall = r.now.Mono+c.seconds*1e9, r.now.Wall+c.seconds*1e9
			r.runUntil(c.then, pendingAre(0))
		})
	}
}

func TestDeleteMarkersForManyConsumersAreSpreadOverSteps(t *testing.T) {
	gate.Only(t, "builds a large state")

	const consumers, markers = 200, `,"allow_msg_ttl":true,"subject_delete_marker_ttl":40000000000`
	for _, c := range []struct {
		name, stream, field string
		messages, pending   int
	}{
		{"max_age", `,"max_age":50000000000`, "A: b", 4000, 0},
		{"TTL", "", "Nats-TTL: 50", 4000, 0},
		{"pending", "", "Nats-TTL: 50", 200, 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, markers+c.stream, 0)
			for i := range c.messages {
				r.send(1, withFields("s."+itoa(i), c.field))
			}
			for i := range consumers {
				r.pub(1, "$JS.API.CONSUMER.CREATE.S.c"+itoa(i), "",
					`{"stream_name":"S","config":{"durable_name":"c`+itoa(i)+`","ack_policy":"explicit","ack_wait":3600000000000}}`)
				if c.pending > 0 {
					r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c"+itoa(i), "out", itoa(c.pending))
				}
			}
			r.runUntil("", pendingAre(c.pending))
			r.now.Mono, r.now.Wall = r.now.Mono+60e9, r.now.Wall+60e9
			start := r.now.Mono
			r.runMoving("", func(s *consumer.State) bool { return s.LastSeq() == uint64(2*c.messages) && s.NumAckPending() == 0 })
			if steps := (r.now.Mono - start) / 1e6; steps > 250 {
				t.Errorf("expiry takes %d steps of a millisecond", steps)
			}
		})
	}
}

func TestAdvisoriesOfEvictionsAreSpreadOverSteps(t *testing.T) {
	const consumers, kept, advisory = 100, 50, "MSG $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED"
	const sentMax = 600
	r, burst := newPendingRig(t, `,"max_msgs":`+itoa(kept), 0), strings.Repeat("PUB s.0 0\r\n\r\n", kept)
	r.fill(consumers, `"ack_policy":"explicit"`)
	for i := range consumers {
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c"+itoa(i), "out", itoa(kept))
	}
	r.runUntil(burst, pendingAre(kept))
	r.send(1, "SUB $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.> 3\r\n")
	total := 0
	r.afterStep = func() {
		sent := strings.Count(r.read(1), advisory)
		if total += sent; sent > sentMax {
			t.Fatalf("a step sends %d advisories, want at most %d", sent, sentMax)
		}
	}
	r.runUntil(burst, func(*consumer.State) bool { return total == kept*consumers })
}

// pullsOfManyStreams creates streams with messages and a consumer, and returns a request for all messages of each.
func (r *pendingRig) pullsOfManyStreams(streams, messages int) (pulls string) {
	for i := range streams {
		name := "T" + itoa(i)
		r.pub(1, "$JS.API.STREAM.CREATE."+name, "", `{"name":"`+name+`"}`)
		r.pub(1, "$JS.API.CONSUMER.CREATE."+name+".c", "", `{"stream_name":"`+name+`","config":{"durable_name":"c","ack_policy":"explicit"}}`)
		r.send(1, strings.Repeat("PUB "+name+" 0\r\n\r\n", messages))
		pulls += fmt.Sprintf("PUB $JS.API.CONSUMER.MSG.NEXT.%s.c out %d\r\n%d\r\n", name, len(itoa(messages)), messages)
	}
	return pulls
}

func TestDeliveriesOfManyStreamsAreSpreadOverSteps(t *testing.T) {
	const streams, messages = 20, 500
	r, total := newPendingRig(t, "", 0), 0
	inputs := r.parse(r.pullsOfManyStreams(streams, messages))
	for range streams {
		r.step(inputs)
		sent := strings.Count(r.read(1), "MSG T")
		if inputs, total = nil, total+sent; sent > int(fairshare.ApplyAlone/cost.Send)+messages {
			t.Fatalf("a step delivers %d messages", sent)
		}
	}
	if total != streams*messages {
		t.Errorf("%d messages are delivered, want %d", total, streams*messages)
	}
}
