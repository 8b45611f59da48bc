package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/effect"
	"weir/model/stream"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
)

// The stream of these tests has two messages on each subject. A step may do a small fraction of the work of visiting them all.
const (
	slicedMessages = 24_000
	slicedBudget   = 128
	stepWorkMax    = 2_500 // two pages or sections of the index, which are not divided
)

// slicedRig is a server with one large stream.
type slicedRig struct {
	*rig
	machine *stream.Machine
	effects uint64
	saves   int
}

func newSlicedRig(t *testing.T, config string) *slicedRig {
	r := &slicedRig{}
	r.rig = newRig(t, func(c *engine.Config) {
		c.JetStream.Slices.Budget = slicedBudget
		c.Observe = func(_ ident.Group, _ uint64, _ func() uint64, effects []effect.Effect) {
			r.effects += uint64(len(effects))
		}
	})
	r.open(1, `"headers":true,"pedantic":false`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "", config)
	var fill strings.Builder
	for i := range slicedMessages {
		// The filters s.*.0 and s.*.1 each select half of the subjects.
		key := i / 2
		fmt.Fprintf(&fill, "PUB s.%d.%d 0\r\n\r\n", key, key%2)
		const messagesPerSend = 400
		if (i+1)%messagesPerSend == 0 {
			r.send(1, fill.String())
			fill.Reset()
		}
	}
	r.node.Engine().EachReplica(func(_ ident.Group, rep *replica.Replica) { r.machine, _ = rep.Machine().(*stream.Machine) })
	return r
}

// run sends protocol text and runs the server until it has checkpointed the idle stream. After each step it checks the work done, and that
// the stream has either all its messages or the expected rest.
func (r *slicedRig) run(text string, rest uint64) {
	ops, _, err := r.parsers[1].Feed([]byte(text), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	inputs := []event.Input{{Kind: event.Ops, Conn: 1, Ops: ops}}
	for step := range 4000 {
		before := r.machine.Visits() + r.effects
		r.node.StepAll(inputs)
		if work := r.machine.Visits() + r.effects - before; work > stepWorkMax {
			r.t.Fatalf("step %d has %d visits to subjects and effects, want at most %d", step, work, stepWorkMax)
		}
		msgs := r.machine.State().Msgs
		tookEffect := msgs < slicedMessages || r.out[1].Len() > 0
		if tookEffect && msgs != rest {
			r.t.Fatalf("step %d leaves %d messages, want %d; the client has %q", step, msgs, rest, r.read(1))
		}
		inputs = []event.Input{{Kind: event.Woke}}
		for _, c := range r.node.Storage().Do(r.ops, nil) {
			inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
			if c.Kind == event.Save {
				r.saves++
			}
		}
		r.ops = nil
		elapsedNanos := int64(step) * 4000 // slowly at first, so that the request does not time out
		r.now.Mono += elapsedNanos
		r.now.Wall += elapsedNanos
	}
}

// TestLongWorkIsCutIntoSlices counts the work of each step of a command that concerns a whole stream, of the cleanup after it, and of the
// following checkpoint.
func TestLongWorkIsCutIntoSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	const base = `{"name":"S","subjects":["s.>"],"allow_rollup_hdrs":true,"allow_atomic":true`
	api := func(to, body string) string {
		return fmt.Sprintf("PUB $JS.API.%s in %d\r\n%s\r\n", to, len(body), body)
	}
	publish := func(to, fields string) string {
		header := "NATS/1.0\r\n" + fields + "\r\n\r\n"
		return fmt.Sprintf("HPUB %s in %d %[2]d\r\n%s\r\n", to, len(header), header)
	}
	const half, neighbour = slicedMessages / 2, "PUB s.x.0 0\r\n\r\n"
	const member = "Nats-Batch-Id: b\r\nNats-Batch-Sequence: "
	batch := strings.Replace(publish("s.y", member+"1"), " in ", " ", 1) + // only the commit is answered
		publish("s.*.0", member+"2\r\nNats-Batch-Commit: 1\r\nNats-Rollup: sub")
	for _, c := range []struct {
		name, config, request string
		rest                  uint64
	}{
		{"purge by filter", "", api("STREAM.PURGE.S", `{"filter":"s.*.0"}`), half},
		{"purge in memory", `,"storage":"memory"`, api("STREAM.PURGE.S", `{"filter":"s.*.0"}`), half},
		{"purge by sequence", "", api("STREAM.PURGE.S", `{"seq":10001}`), slicedMessages - 10_000},
		{"purge that keeps some, after a publish", "", neighbour + api("STREAM.PURGE.S", `{"keep":5000}`), 5000},
		{"lower max_msgs", "", api("STREAM.UPDATE.S", base+`,"max_msgs":9000}`), 9000},
		{"lower max_bytes", "", api("STREAM.UPDATE.S", base+`,"max_bytes":39000}`), 1000},
		{"lower max_msgs_per_subject", "", api("STREAM.UPDATE.S", base+`,"max_msgs_per_subject":1}`), half},
		{"lower two limits", "", api("STREAM.UPDATE.S", base+`,"max_msgs_per_subject":1,"max_bytes":39000}`), 1000},
		{"rollup of all", "", publish("s.x", "Nats-Rollup: all"), 1},
		{"rollup of a wildcard, after a publish", "", neighbour + publish("s.*.0", "Nats-Rollup: sub"), half + 1},
		{"rollup in an atomic batch, after a publish", "", neighbour + batch, half + 2},
		{"consumer with a filter", "", api("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"filter_subject":"s.*.1"}}`), slicedMessages},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newSlicedRig(t, base+c.config+"}")
			r.run(c.request, c.rest)
			if got := r.read(1); !strings.Contains(got, "MSG in") || strings.Contains(got, `"error"`) || r.machine.HasWork() {
				t.Fatalf("the answer is %q; work is left: %t", got, r.machine.HasWork())
			}
			if c.config != "" {
				return
			}
			want := r.machine.State()
			r.restart()
			r.node.Engine().EachReplica(func(_ ident.Group, rep *replica.Replica) { r.machine, _ = rep.Machine().(*stream.Machine) })
			if got := r.machine.State(); r.saves == 0 || got.Bytes != want.Bytes || got.NumSubjects != want.NumSubjects {
				t.Errorf("after %d checkpoints and a restart: %+v, want %+v", r.saves, got, want)
			}
		})
	}
}

// deliverAll adds consumers and delivers the messages that the stream has.
func (r *pendingRig) deliverAll(consumers int) {
	r.messages = 199 // too few for fill to publish any, but it may pull that often
	r.fill(consumers, `"ack_policy":"explicit"`)
}

// stageBatch sends an atomic batch except for its last message, which it returns. # stands for the position of a message.
func (r *pendingRig) stageBatch(id string, members int, to, fields string) (commit string) {
	for i := range members {
		member := fields + "\r\nNats-Batch-Id: " + id + "\r\nNats-Batch-Sequence: " + itoa(i+1)
		member, subject := strings.ReplaceAll(member, "#", itoa(i)), strings.ReplaceAll(to, "#", itoa(i))
		if i == members-1 {
			return withFields(subject+" in", member+"\r\nNats-Batch-Commit: 1")
		}
		r.send(1, withFields(subject, member))
	}
	return ""
}

// batchWorkMax bounds the visits and effects of a step with an atomic batch at its bounds.
const batchWorkMax = 50_000

// TestFullAtomicBatchesTakeOneShortStepEach commits several batches of 1,000 messages at once. Each has subjects of its own, with some
// messages.
func TestFullAtomicBatchesTakeOneShortStepEach(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const batches, members, rollup = 4, 1000, "Nats-Rollup: sub"
	const expect = "Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: "
	for _, c := range []struct {
		name, to, fields   string
		history, consumers int
		refused            bool
	}{
		{"rollups of unacknowledged messages", "s.@.#.x", rollup, 2, 2, false},
		{"rollups with too many advisories", "s.@.#.x", rollup, 2, 3, true},
		{"rollups of histories", "s.@.#.x", rollup, 6, 0, false},
		{"rollups of long histories", "s.@.#.x", rollup, 8, 0, true},
		{"wildcard rollups", "s.@.#.*", rollup, 1, 0, false},
		{"wildcard rollups with advisories", "s.@.#.*", rollup, 1, 2, true},
		{"searches", "s.@.#.y", expect + "s.@.#.*.z", 1, 0, false},
		{"wildcards that are not searched", "s.@.*.x", "A: b", 2, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, `,"allow_atomic":true`, 0)
			for range c.history {
				for i := 0; i < members; i += 50 {
					var text strings.Builder
					for j := range 50 * batches {
						fmt.Fprintf(&text, "PUB s.%d.%d.x 0\r\n\r\n", j%batches, i+j/batches)
					}
					r.send(1, text.String())
				}
			}
			r.deliverAll(c.consumers)
			commits := ""
			for b := range batches {
				commits += r.stageBatch(itoa(b), members, strings.ReplaceAll(c.to, "@", itoa(b)), strings.ReplaceAll(c.fields, "@", itoa(b)))
			}
			r.read(1)
			last, effects := r.machine.State().LastSeq, r.effects
			r.runWithin(batchWorkMax, commits, func() bool {
				before := last
				if last = r.machine.State().LastSeq; last > before+members {
					t.Fatalf("%d messages are stored in one step", last-before)
				}
				return strings.Count(r.out[1].String(), "MSG in") == batches
			})
			// Each message is stored and may cause advisories. The removals of a batch share one effect.
			if got, most := int(r.effects-effects), batches*(members*(1+c.history*c.consumers)+10); got > most {
				t.Errorf("%d effects, want at most %d", got, most)
			}
			if got := r.read(1); c.refused && strings.Count(got, "smaller batches") != batches || !c.refused && strings.Contains(got, `"error"`) {
				t.Errorf("the answers are %q", got)
			}
		})
	}
}

func TestAdvisoriesOfAnAtomicBatchArePublishedInSlices(t *testing.T) {
	const members, consumers, stepMax = 1000, 2, 500
	r := newPendingRig(t, `,"allow_atomic":true`, 0)
	for i := range members {
		r.pub(1, "s."+itoa(i), "", "")
	}
	r.deliverAll(consumers)
	r.send(1, "SUB $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.> 3\r\n")
	advisories := 0
	r.runWithin(batchWorkMax, r.stageBatch("b", members, "s.#", "Nats-Rollup: sub"), func() bool {
		n := strings.Count(r.read(1), "advisory.v1.terminated")
		if advisories += n; n > stepMax {
			t.Fatalf("%d advisories in one step", n)
		}
		return advisories == members*consumers
	})
}

// sparseRollups is the subject of rollups that each examine all subjects s.*.x, and match none.
const sparseRollups = "s.*.y#"

func TestBatchIsJudgedWithTheMessagesAheadOfIt(t *testing.T) {
	var ahead strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&ahead, "PUB s.%d.x 0\r\n\r\n", i)
	}
	const search = "Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: "
	for _, c := range []struct {
		name, ahead, to, fields string
		members, stored         int
	}{
		{"rollups", ahead.String(), sparseRollups, "Nats-Rollup: sub", 100, 2001},
		{"searches", ahead.String(), "s.z#", search + sparseRollups, 100, 2001},
		{"narrow rollups", ahead.String(), "s.z#.*", "Nats-Rollup: sub", 100, 2101},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, `,"allow_atomic":true`, 0)
			commit := r.stageBatch("b", c.members, c.to, c.fields)
			r.read(1)
			r.runWithin(batchWorkMax, c.ahead+commit+"PUB s.last in 0\r\n\r\n", func() bool { return strings.Count(r.out[1].String(), "MSG in") == 2 })
			first, second, _ := strings.Cut(r.read(1)[1:], "MSG in")
			refused := c.stored == strings.Count(c.ahead, "PUB")+1
			if strings.Contains(first, "smaller batches") != refused || !strings.Contains(second, `"seq":`+itoa(c.stored)+"}") {
				t.Errorf("the answers are %q and %q", first, second)
			}
		})
	}
}

func TestBatchIsJudgedWithItsOwnSubjects(t *testing.T) {
	const members = 1000
	r := newPendingRig(t, `,"allow_atomic":true`, 0)
	commit := ""
	for i := range members {
		r.send(1, commit)
		to, fields := "s."+itoa(i)+".x", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: "+itoa(i+1)
		if i >= members/2 {
			to, fields = strings.ReplaceAll(sparseRollups, "#", itoa(i)), fields+"\r\nNats-Rollup: sub"
		}
		if i == members-1 {
			to, fields = to+" in", fields+"\r\nNats-Batch-Commit: 1"
		}
		commit = withFields(to, fields)
	}
	if r.runWithin(batchWorkMax, commit, r.answered); !strings.Contains(r.read(1), "smaller batches") {
		t.Error("the batch is not refused")
	}
}

// Commits that another server forwards cannot be held back like those of a client, so the queue of the stream has to spread the estimates.
func TestBurstOfCostlyBatchesIsJudgedInSeveralSteps(t *testing.T) {
	gate.Only(t, "keeps a server busy")

	const batches = 40
	for _, storage := range []string{"file", "memory"} {
		r := newPendingRig(t, `,"allow_atomic":true,"storage":"`+storage+`"`, 0)
		for i := range 3000 {
			r.pub(1, "s."+itoa(i)+".x", "", "")
		}
		commits := ""
		for b := range batches {
			commits += r.stageBatch(itoa(b), 10, sparseRollups, "Nats-Rollup: sub")
		}
		r.read(1)
		refused := 0
		r.runWithin(batchWorkMax, commits, func() bool {
			n := strings.Count(r.read(1), "smaller batches")
			if refused += n; n > 2 {
				t.Fatalf("%s: %d batches are refused in one step", storage, n)
			}
			return refused == batches
		})
		if paused := readings(r.orders[1]); len(paused) > 0 {
			t.Errorf("%s: the estimates were made while the commits were read", storage)
		}
	}
}

// The second rollup is too large unless it is prepared. The messages ahead make the first one costly, which is then prepared instead.
func TestMessagesAheadOfABatchCannotTakeAwayItsPreparation(t *testing.T) {
	r := newPendingRig(t, `,"allow_atomic":true`, 20_000)
	r.fill(0, "")
	for range stream.SliceDefault {
		r.pub(1, "s.a", "", "")
	}
	const fields = "Nats-Rollup: sub\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: "
	r.send(1, withFields("s.a", fields+"1"))
	r.runWithin(batchWorkMax, "PUB s.a 0\r\n\r\n"+withFields("s.0 in", fields+"2\r\nNats-Batch-Commit: 1"), r.answered)
	if got := r.read(1); !strings.Contains(got, "smaller batches") {
		t.Errorf("the answer is %q", got)
	}
}
