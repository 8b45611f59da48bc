package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
)

// consumerWorkMax bounds the work of one step in these tests, which use the slices of production.
const consumerWorkMax = 5 * stream.SliceDefault

// pendingRig is a server with one stream, whose consumers have received all messages and acknowledged none.
type pendingRig struct {
	slicedRig
	messages  int
	afterStep func() // is called by runUntil, unless it is nil
}

// newPendingRig publishes to s.0 and s.1 in turn. config continues the configuration of the stream.
func newPendingRig(t *testing.T, config string, messages int) *pendingRig {
	r := &pendingRig{messages: messages}
	r.rig = newRig(t, func(c *engine.Config) {
		c.Observe = func(_ ident.Group, _ uint64, _ func() uint64, effects []effect.Effect) {
			r.effects += uint64(len(effects))
		}
	})
	r.open(1, `"headers":true,"pedantic":false`)
	r.send(1, "SUB in 1\r\nSUB out 2\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S","subjects":["s.>"],"allow_rollup_hdrs":true`+config+"}")
	r.node.Engine().EachReplica(func(_ ident.Group, rep *replica.Replica) { r.machine, _ = rep.Machine().(*stream.Machine) })
	return r
}

// fill adds the consumers c0, c1 and so on, publishes the messages and delivers them.
func (r *pendingRig) fill(consumers int, config string) {
	for i := range consumers {
		r.pub(1, "$JS.API.CONSUMER.CREATE.S.c"+itoa(i), "",
			`{"stream_name":"S","config":{"durable_name":"c`+itoa(i)+`","max_ack_pending":-1,"ack_wait":3600000000000,`+config+"}}")
	}
	for range r.messages / 200 {
		r.send(1, strings.Repeat("PUB s.0 0\r\n\r\nPUB s.1 0\r\n\r\n", 100))
	}
	for _, c := range r.machine.Consumers() {
		for i := 0; c.NumPending() > 0; i++ {
			if i > r.messages {
				r.t.Fatalf("%d messages are not delivered", c.NumPending())
			}
			r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S."+c.Name(), "out", `{"batch":200,"no_wait":true}`)
			r.read(1)
		}
	}
}

// parse turns protocol text into the inputs of one step.
func (r *pendingRig) parse(text string) (inputs []event.Input) {
	for rest := []byte(text); len(rest) > 0; {
		ops, used, err := r.parsers[1].Feed(rest, nil)
		if err != nil || used == 0 {
			r.t.Fatalf("parse %.100q: %v", rest, err)
		}
		inputs, rest = append(inputs, event.Input{Kind: event.Ops, Conn: 1, Ops: ops}), rest[used:]
	}
	return inputs
}

// answered reports whether the client has a response.
func (r *pendingRig) answered() bool { return strings.Contains(r.out[1].String(), "MSG in") }

// runUntil sends protocol text and runs the server until done is true of every consumer. It checks the work of each step.
func (r *pendingRig) runUntil(text string, done func(*consumer.State) bool) {
	r.t.Helper()
	r.runWithin(consumerWorkMax, text, func() bool {
		finished := true
		for _, c := range r.machine.Consumers() {
			finished = finished && done(c)
		}
		return finished
	})
}

// runWithin is runUntil with another bound on the work. It calls done after each step.
func (r *pendingRig) runWithin(workMax uint64, text string, done func() bool) {
	r.t.Helper()
	inputs := r.parse(text)
	for step := range 100_000 {
		before := r.machine.Visits() + r.effects
		r.node.StepAll(inputs)
		if after := r.machine.Visits() + r.effects; after > before+workMax {
			r.t.Fatalf("step %d has %d visits and effects, want at most %d", step, after-before, workMax)
		}
		if r.afterStep != nil {
			r.afterStep()
		}
		inputs = []event.Input{{Kind: event.Woke}}
		for _, c := range r.node.Storage().Do(r.ops, nil) {
			inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
		}
		r.ops = nil
		r.now.Mono, r.now.Wall = r.now.Mono+1e6, r.now.Wall+1e6
		if done() && len(inputs) == 1 {
			return
		}
	}
	r.t.Fatalf("the work does not end; the client has %.200q", r.read(1))
}

// timeOut lets the ack wait of all deliveries pass.
func (r *pendingRig) timeOut() {
	r.send(1, "PONG\r\n") // keeps the connection alive
	r.now.Mono, r.now.Wall = r.now.Mono+3700e9, r.now.Wall+3700e9
}

func apiCall(to, body string) string {
	return fmt.Sprintf("PUB $JS.API.%s in %d\r\n%s\r\n", to, len(body), body)
}

func pendingAre(n int) func(*consumer.State) bool {
	return func(c *consumer.State) bool { return c.NumAckPending() == n }
}

func TestRemovalFromManyConsumersIsCutIntoSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages, update = 1000, `{"name":"S","subjects":["s.>"],"allow_rollup_hdrs":true,`
	const rollup = "HPUB s.0 in 30 30\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\n\r\n"
	for _, c := range []struct {
		name, config, request string
		left                  int
	}{
		{"purge", "", apiCall("STREAM.PURGE.S", ""), 0},
		{"purge by filter", "", apiCall("STREAM.PURGE.S", `{"filter":"s.0"}`), messages / 2},
		{"purge by sequence, after a publish", "", "PUB s.0 0\r\n\r\n" + apiCall("STREAM.PURGE.S", `{"seq":901}`), 100},
		{"lower max_msgs", "", apiCall("STREAM.UPDATE.S", update+`"max_msgs":10}`), 10},
		{"lower two limits", "", apiCall("STREAM.UPDATE.S", update+`"max_msgs":10,"max_msgs_per_subject":250}`), 10},
		{"rollup", "", rollup, messages / 2},
		{"rollup in a full stream", `,"max_msgs":1000`, rollup, messages / 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, c.config, messages)
			r.fill(50, `"ack_policy":"explicit"`)
			r.runUntil(c.request, pendingAre(c.left))
		})
	}
}

func TestRemovalOfSelectedMessagesIsCutIntoSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	const keys = 4000
	for request, left := range map[string]uint64{"": 0, `{"filter":"s.*.0"}`: keys / 2, `{"keep":10}`: 10} { // order-free: separate servers
		r := newPendingRig(t, "", 0)
		for i := range keys {
			r.pub(1, fmt.Sprintf("s.%d.%d", i, i%2), "", "")
		}
		for i := range 20 {
			r.pub(1, "$JS.API.CONSUMER.CREATE.S.c"+itoa(i), "", `{"stream_name":"S","config":{"durable_name":"c`+itoa(i)+
				`","deliver_policy":"last_per_subject","filter_subject":"s.>","ack_policy":"explicit"}}`)
		}
		r.runUntil("", func(c *consumer.State) bool { return c.NumPending() == keys })
		r.runUntil(apiCall("STREAM.PURGE.S", request), func(c *consumer.State) bool { return r.answered() && c.NumPending() == left })
		if n := len(r.machine.Consumers()); n != 20 {
			t.Errorf("there are %d consumers", n)
		}
	}
}

func TestRemovalOfExhaustedMessagesIsCutIntoSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages = 50_000
	for _, c := range []struct {
		name, request string
		lowest        uint64
	}{
		{"purge by filter", apiCall("STREAM.PURGE.S", `{"filter":"s.0"}`), 2},
		{"purge by sequence", apiCall("STREAM.PURGE.S", `{"seq":40000}`), 40_000},
		{"reset", apiCall("CONSUMER.RESET.S.c0", `{"seq":100}`), 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, "", messages)
			r.fill(1, `"ack_policy":"explicit","max_deliver":1`)
			r.timeOut()
			r.runUntil("", pendingAre(0))
			r.runUntil(c.request, func(s *consumer.State) bool { return r.answered() && s.LowestOwed() == c.lowest })
			if got := r.read(1); strings.Contains(got, `"error"`) {
				t.Errorf("the answer is %q", got)
			}
		})
	}
}

func TestTimeoutsOfManyConsumersAreCutIntoSlices(t *testing.T) {
	const messages = 1000
	r := newPendingRig(t, "", messages)
	r.fill(50, `"ack_policy":"explicit"`)
	r.timeOut()
	r.runUntil("", func(c *consumer.State) bool { return c.NumQueued() == messages })
}

func TestCumulativeAcksAreCutIntoSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	ack := func(consumer, seq int, reply, body string) string {
		return fmt.Sprintf("PUB $JS.ACK.S.c%d.1.%d.%[2]d.1.0 %s %d\r\n%s\r\n", consumer, seq, reply, len(body), body)
	}
	var ofAll, ofEach strings.Builder
	for i := range 49 {
		ofAll.WriteString(ack(i, 1000, "", ""))
	}
	for seq := 1; seq < 5000; seq++ {
		ofEach.WriteString(ack(0, seq, "", ""))
	}
	for _, c := range []struct {
		name                string
		messages, consumers int
		acks                string
		entriesMax          uint64
	}{
		{"one ack", 40_000, 1, ack(0, 40_000, "in", ""), 10},
		{"one termination", 40_000, 1, ack(0, 40_000, "in", "+TERM"), 10},
		{"a repeated ack", 40_000, 1, strings.Repeat(ack(0, 40_000, "", ""), 100) + ack(0, 40_000, "in", ""), 10},
		{"acks of many consumers", 1000, 50, ofAll.String() + ack(49, 1000, "in", ""), 25},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, `,"retention":"interest"`, c.messages)
			r.fill(c.consumers, `"ack_policy":"all"`)
			before := r.machine.Applied()
			r.runUntil(c.acks, func(s *consumer.State) bool {
				if r.answered() && r.machine.State().Msgs > 0 {
					t.Fatalf("the ack is confirmed while %d messages are left", r.machine.State().Msgs)
				}
				return r.answered()
			})
			if entries := r.machine.Applied() - before; entries > c.entriesMax {
				t.Errorf("%d entries, want at most %d", entries, c.entriesMax)
			}
		})
	}
	t.Run("acks of single messages are not divided", func(t *testing.T) {
		r := newPendingRig(t, "", 5000)
		r.fill(1, `"ack_policy":"all"`)
		before := r.machine.Applied()
		r.runUntil(ofEach.String(), pendingAre(1))
		if entries := r.machine.Applied() - before; entries > 5000*16/fairshare.EntryBytes {
			t.Errorf("%d entries", entries)
		}
	})
}

func TestAtomicBatchesFitIntoOneStepOrAreRefused(t *testing.T) {
	gate.Only(t, "stores many messages")

	const rollup = "Nats-Rollup: sub"
	const expect = "Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: "
	for _, c := range []struct {
		name, to, fields string
		members          int
		refused          bool
	}{
		{"one wide rollup", "s.*.#", rollup, 1, false},
		{"two wide rollups", "s.*.#", rollup, 2, true},
		{"two wide searches", "s.a", expect + "s.*.x#", 2, true},
		{"rollups of a few long histories", "s.long.#", rollup, 5, false},
		{"rollups of many long histories", "s.long.#", rollup, 30, true},
		{"many narrow rollups", "s.#.*", rollup, 1000, false},
		{"many narrow searches", "s.a", expect + "s.x#.*", 500, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, `,"allow_atomic":true`, 0)
			var text strings.Builder
			for i := range 30_000 {
				if fmt.Fprintf(&text, "PUB s.%d.%d 0\r\n\r\nPUB s.long.%d 0\r\n\r\n", i, i%2, i%30); i%200 == 199 {
					r.send(1, text.String())
					text.Reset()
				}
			}
			for i := range c.members {
				to, fields := c.to, c.fields+"\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: "+itoa(i+1)
				if i == c.members-1 {
					to, fields = to+" in", fields+"\r\nNats-Batch-Commit: 1"
				}
				text.WriteString(withFields(strings.ReplaceAll(to, "#", itoa(i)), strings.ReplaceAll(fields, "#", itoa(i))))
			}
			r.fill(1, `"ack_policy":"none","filter_subject":"s.none"`)
			r.runUntil(text.String(), func(*consumer.State) bool { return r.answered() })
			if got := r.read(1); strings.Contains(got, "smaller batches") != c.refused || !c.refused && strings.Contains(got, `"error"`) {
				t.Errorf("the answer is %q", got)
			}
		})
	}
}

// Each of these requests is too small to be cut into slices.
func TestBurstsOfSmallRemovalsAreSpreadOverSteps(t *testing.T) {
	gate.Only(t, "builds a large state")

	const subjects, each = 40, 1000
	for name, request := range map[string]func(to string) string{ // order-free: separate servers
		"rollups": func(to string) string { return withFields(to, "Nats-Rollup: sub") },
		"purges":  func(to string) string { return apiCall("STREAM.PURGE.S", `{"keep":1,"filter":"`+to+`"}`) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newPendingRig(t, "", 0)
			r.fill(1, `"ack_policy":"none"`)
			var round, burst strings.Builder
			for i := range subjects {
				round.WriteString("PUB s." + itoa(i) + " 0\r\n\r\n")
				burst.WriteString(request("s." + itoa(i)))
			}
			for range each {
				r.send(1, round.String())
			}
			r.runUntil(burst.String(), func(c *consumer.State) bool { return c.NumPending() == subjects })
		})
	}
}

// The Deliver is still in flight when the acknowledgement of its message arrives.
func TestPrematureAckSettlesNothingInOneStep(t *testing.T) {
	const messages = 40_000
	r := newPendingRig(t, "", messages)
	r.fill(1, `"ack_policy":"all"`)
	r.pub(1, "s.0", "", "")
	r.node.StepAll(r.parse("PUB $JS.API.CONSUMER.MSG.NEXT.S.c0 out 1\r\n1\r\n"))
	r.runUntil(fmt.Sprintf("PUB $JS.ACK.S.c0.1.%d.%[1]d.1.0 in 0\r\n\r\n", messages+1), pendingAre(messages+1))
}

func TestUpdateOfManyPendingMessagesIsCutIntoSlices(t *testing.T) {
	const messages = 40_000
	update := func(config string) string {
		return apiCall("CONSUMER.CREATE.S.c0", `{"stream_name":"S","config":{"durable_name":"c0","max_ack_pending":-1,"ack_policy":"explicit",`+config+"}}")
	}
	r := newPendingRig(t, "", 0)
	r.send(1, update(`"deliver_subject":"out"`))
	for range messages / 200 {
		r.send(1, strings.Repeat("PUB s.0 0\r\n\r\n", 200))
		r.read(1)
	}
	before, _ := r.machine.Consumers()[0].Deadline()
	r.runUntil(update(`"deliver_subject":"out","ack_wait":31000000000`), func(c *consumer.State) bool {
		deadline, _ := c.Deadline()
		return r.answered() && deadline == before+1e9
	})
	r.send(1, "UNSUB 2\r\n")
	r.runUntil(update(`"deliver_subject":"elsewhere"`), func(c *consumer.State) bool { return c.NumQueued() == messages })
	r.runUntil(update(`"deliver_subject":"nowhere","max_deliver":1`), pendingAre(0))
}

func TestUpdateOfManyQueuedMessagesIsCutIntoSlices(t *testing.T) {
	gate.Only(t, "stores many messages")

	const messages = 40_000
	const ordered, deadLetters = `"metadata":{"` + jsapi.MetadataSubjectOrder + `":"true"},`, `"metadata":{"` + jsapi.MetadataDeadLetter + `":"s.dead"},`
	for _, c := range []struct {
		name, config, change string
		restart              bool
		left, advisories     int
	}{
		{"lower max_deliver", "", `"max_deliver":1`, false, 0, messages},
		{"lower max_deliver and a restart", "", `"max_deliver":1`, true, 0, 0},
		{"lower max_deliver with dead letters", `"filter_subjects":["s.0","s.1"],` + deadLetters, `"max_deliver":1`, false, 0, messages},
		{"max_deliver that is not reached", "", `"max_deliver":2`, false, messages, 0},
		{"new filter", "", `"filter_subject":"s.1"`, false, messages / 2, 0},
		{"new filters that select nothing", "", `"filter_subjects":["s.2","s.3.*"]`, false, 0, 0},
		{"new filter with order per subject", ordered, `"filter_subject":"s.1"`, false, messages / 2, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, config := newPendingRig(t, "", messages), c.config+`"ack_policy":"explicit"`
			r.fill(1, config)
			r.timeOut()
			r.runUntil("", func(s *consumer.State) bool { _, timers := s.Deadline(); return !timers })
			r.send(1, "SUB $JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.> 3\r\n")
			r.runUntil(apiCall("CONSUMER.CREATE.S.c0", `{"stream_name":"S","config":{"durable_name":"c0","max_ack_pending":-1,`+
				`"ack_wait":3600000000000,`+config+","+c.change+"}}"), func(*consumer.State) bool { return r.answered() })
			if c.restart {
				r.restart()
				r.node.Engine().EachReplica(func(_ ident.Group, rep *replica.Replica) { r.machine, _ = rep.Machine().(*stream.Machine) })
				r.runUntil("", func(s *consumer.State) bool { return s.Config().MaxDeliver == 1 })
				if s := r.machine.Consumers()[0]; s.NumAckPending() == 0 || s.Deliverable() {
					t.Fatalf("%d messages are pending after the restart; deliverable: %t", s.NumAckPending(), s.Deliverable())
				}
			}
			r.runUntil("", pendingAre(c.left))
			got := r.read(1)
			if n := strings.Count(got, "MSG $JS.EVENT"); strings.Contains(got, `"error"`) || !c.restart && n != c.advisories {
				t.Errorf("%d advisories, want %d; the client has %.300q", n, c.advisories, got)
			}
		})
	}
}

func TestNewLeaderGoesOnGivingUpMessages(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages = 10_000
	const config = `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","max_ack_pending":-1,"ack_wait":2000000000`
	for _, how := range []string{"crash", "step-down"} {
		t.Run(how, func(t *testing.T) {
			c := newCluster(t, 3)
			c.create("S", 3)
			leader := int(c.leaderOf("S")[1] - '1')
			other := (leader + 1) % 3
			r := c.rigs[other]
			state := func() (s *consumer.State) {
				r.node.Engine().EachReplica(func(_ ident.Group, rep *replica.Replica) {
					if m, ok := rep.Machine().(*stream.Machine); ok {
						s = m.ConsumerByName("c")
					}
				})
				return s
			}
			r.open(1, `"headers":true`)
			r.send(1, "SUB out 1\r\nSUB $JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.> 2\r\n")
			c.expect(other, "$JS.API.CONSUMER.CREATE.S.c", config+"}}", `"created"`)
			for range messages / 200 {
				r.send(1, strings.Repeat("PUB S 0\r\n\r\n", 200))
				r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "out", "200")
				c.settle()
			}
			if c.run(40); state().NumQueued() != messages {
				t.Fatalf("%d messages wait for redelivery", state().NumQueued())
			}
			r.read(1)
			c.expect(other, "$JS.API.CONSUMER.CREATE.S.c", config+`,"max_deliver":1}}`, `"max_deliver":1`)
			if c.run(3); how == "crash" {
				c.kill(leader)
			} else {
				c.expect(other, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`)
			}
			if left := state().NumAckPending(); left == 0 || left == messages {
				t.Fatalf("the leader changes with %d messages left", left)
			}
			for range 60 {
				r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "out", `{"batch":100,"expires":1000000000}`)
				c.run(1)
			}
			if s := state(); s.NumAckPending() != 0 || s.Delivered().Consumer != messages || s.AckFloor().Stream != messages {
				t.Errorf("%d messages are pending after %d deliveries; the ack floor is %d", s.NumAckPending(), s.Delivered().Consumer, s.AckFloor().Stream)
			}
			got := r.read(1)
			if n := strings.Count(got, "MSG $JS.EVENT"); n != messages || strings.Contains(got, "$JS.ACK") || !strings.Contains(got, "408 Request Timeout") {
				t.Errorf("%d advisories, want %d, and pull requests that get nothing; the client has %.300q", n, messages, got)
			}
			if now := c.leaderOf("S"); now == "n"+itoa(leader+1) {
				t.Errorf("%s still leads", now)
			}
		})
	}
}

func TestExtensionsAreSwitchedOnlyWithFewPendingMessages(t *testing.T) {
	const ordered, deadLetters = `"` + jsapi.MetadataSubjectOrder + `":"true"`, `"` + jsapi.MetadataDeadLetter + `":"s.dead"`
	const config, messages = `"filter_subjects":["s.0","s.1"],"ack_policy":"explicit","metadata":`, 1200
	for _, c := range []struct {
		name, before, after string
		refused             bool
	}{
		{"order on", "", ordered, true},
		{"order off", ordered, strings.Replace(ordered, "true", "false", 1), true},
		{"dead letters off", deadLetters, strings.Replace(deadLetters, "s.dead", "", 1), true},
		{"neither named", ordered + "," + deadLetters, "", false},
		{"dead letters on", ordered, ordered + "," + deadLetters, false},
		{"another dead-letter subject", deadLetters, strings.Replace(deadLetters, "s.dead", "s.other", 1), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, "", messages)
			r.fill(1, config+"{"+c.before+"}")
			update := apiCall("CONSUMER.CREATE.S.c0", `{"stream_name":"S","config":{"durable_name":"c0",`+config+"{"+c.after+"}}}")
			for _, pending := range []int{consumer.SwitchPendingMax + 1, consumer.SwitchPendingMax} {
				r.runUntil(apiCall("STREAM.PURGE.S", `{"keep":`+itoa(pending)+"}"), pendingAre(pending))
				r.read(1)
				r.runUntil(update, func(*consumer.State) bool { return r.answered() })
				refused := c.refused && pending > consumer.SwitchPendingMax
				if got := r.read(1); strings.Contains(got, `"error"`) != refused || strings.Contains(got, "lower max_ack_pending") != refused {
					t.Errorf("with %d pending messages the answer is %q", pending, got)
				}
			}
		})
	}
}

func TestRollupsOfMessagesThatManyConsumersHavePending(t *testing.T) {
	gate.Only(t, "builds a large state")

	const subjects, each, consumers = 100, 10, 100
	rollups := func(n int, batch bool) (text string) {
		for i := range n {
			to, fields := "s."+itoa(i), "Nats-Rollup: sub"
			if batch {
				fields += "\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: " + itoa(i+1)
			}
			if i == n-1 {
				if to += " in"; batch {
					fields += "\r\nNats-Batch-Commit: 1"
				}
			}
			text += withFields(to, fields)
		}
		return text
	}
	for _, c := range []struct {
		name, request string
		left          int
	}{
		{"a small batch", rollups(10, true), (subjects - 10) * each},
		{"a large batch is refused", rollups(subjects, true), subjects * each},
		{"a burst", rollups(subjects, false), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, `,"allow_atomic":true`, 0)
			for i := range subjects * each {
				r.pub(1, "s."+itoa(i%subjects), "", "")
			}
			r.messages = 10 // rounds of pull requests
			r.fill(consumers, `"ack_policy":"explicit"`)
			r.runUntil(c.request, func(s *consumer.State) bool { return r.answered() && s.NumAckPending() == c.left })
		})
	}
}
