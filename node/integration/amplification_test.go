package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/jetstream"
	"weir/spec/gate"
	"weir/spec/hostile"
)

// ask makes an API request as the hostile client, and lets time pass until it is answered.
func (a *attack) ask(request, body string) string {
	a.t.Helper()
	a.read(a.from)
	a.pub(a.from, "$JS.API."+request, "_INBOX.hostile.ask", body)
	for range 10_000 {
		if _, got, answered := strings.Cut(a.read(a.from), "MSG _INBOX.hostile.ask"); answered {
			return strings.Split(got, "\r\n")[1]
		}
		a.sleep(10e6)
	}
	a.t.Fatalf("%s is not answered", request)
	return ""
}

// repeated joins n copies of text, with each # replaced by the number of the copy.
func repeated(n int, text, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.ReplaceAll(text, "#", fmt.Sprintf("%05d", i))
	}
	return strings.Join(parts, separator)
}

// withFields returns the protocol text of an empty message with header fields. A # counts as the five digits of repeated.
func withFields(to, fields string) string {
	hdr := "NATS/1.0\r\n" + fields + "\r\n\r\n"
	size := len(hdr) + 4*strings.Count(hdr, "#")
	return fmt.Sprintf("HPUB %s %d %d\r\n%s\r\n", to, size, size, hdr)
}

// TestAmplifiedMessagesStopAtTheAccountLimit makes the server store much more than the client sends.
func TestAmplifiedMessagesStopAtTheAccountLimit(t *testing.T) {
	const limit, large = 1 << 20, 100_000
	big := " " + itoa(large) + "\r\n" + strings.Repeat("x", large) + "\r\n"
	for _, c := range []struct{ name, config, send string }{
		{"transform", `"subject_transform":{"src":"s.*","dest":"` + repeated(200, "$1", ".") + `"}`,
			strings.Repeat("PUB s."+strings.Repeat("x", 150)+" 0\r\n\r\n", 100)},
		{"counter", `"allow_msg_counter":true`,
			withFields("s.a", "Nats-Incr: "+strings.Repeat("9", 4000)) + strings.Repeat(withFields("s.a", "Nats-Incr: 1"), 400)},
		{"schedules", `"allow_msg_schedules":true`,
			"PUB s.big" + big + repeated(40, withFields("s.#", "Nats-Schedule: @every 1s\r\nNats-Schedule-Target: s.t\r\nNats-Schedule-Source: s.big"), "")},
		{"sources", `"sources":[` + repeated(40, `{"name":"O","subject_transforms":[{"src":"O","dest":"d#"}]}`, ",") + `]`, "PUB O" + big},
	} {
		a := newAttackWith(t, limit)
		a.ask("STREAM.CREATE.O", `{"name":"O"}`)
		a.ask("STREAM.CREATE.S", `{"name":"S","subjects":["s.*"],"storage":"memory",`+c.config+`}`)
		a.carryOut(&hostile.Operation{Bytes: []byte(c.send)})
		for range 20 {
			a.sleep(200e6)
		}
		var info jsapi.StreamInfo
		if err := json.Unmarshal([]byte(a.ask("STREAM.INFO.S", "")), &info); err != nil || info.State.Bytes < limit/2 || info.State.Bytes > limit+large {
			t.Errorf("%s: %d bytes are stored with a limit of %d: %v", c.name, info.State.Bytes, limit, err)
		}
	}
}

// TestDeadLettersStopAtTheAccountLimit terminates one large message at many consumers at once.
func TestDeadLettersStopAtTheAccountLimit(t *testing.T) {
	const limit, large, consumers = 1 << 20, 100_000, 40
	a := newAttackWith(t, limit)
	a.ask("STREAM.CREATE.S", `{"name":"S","subjects":["job","dead"],"storage":"memory"}`)
	a.pub(a.from, "job", "_INBOX.hostile.x", strings.Repeat("x", large))
	for name := range strings.FieldsSeq(repeated(consumers, "c#", " ")) {
		a.ask("CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":{"durable_name":"`+name+
			`","ack_policy":"explicit","filter_subject":"job","metadata":{"weir.dead_letter_subject":"dead"}}}`)
		a.pub(a.from, "$JS.API.CONSUMER.MSG.NEXT.S."+name, "_INBOX.hostile.x", "1")
	}
	a.send(a.from, repeated(consumers, "PUB $JS.ACK.S.c#.1.1.1.1.0 5\r\n+TERM\r\n", ""))
	for range 20 {
		a.sleep(200e6)
	}
	var info jsapi.StreamInfo
	if err := json.Unmarshal([]byte(a.ask("STREAM.INFO.S", "")), &info); err != nil || info.State.Bytes < limit/2 || info.State.Bytes > limit+large {
		t.Errorf("%d bytes are stored with a limit of %d: %v", info.State.Bytes, limit, err)
	}
}

// TestFullWorkQueueDrainsPastFailedMessages terminates a job while the account has no room for its dead letter.
func TestFullWorkQueueDrainsPastFailedMessages(t *testing.T) {
	const limit, jobs = 1 << 20, 4
	a := newAttackWith(t, limit)
	a.ask("STREAM.CREATE.S", `{"name":"S","subjects":["job","dead"],"storage":"memory","retention":"workqueue"}`)
	a.ask("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"job",`+
		`"max_ack_pending":1,"metadata":{"weir.dead_letter_subject":"dead","weir.order_per_subject":"true"}}}`)
	for range jobs {
		a.pub(a.from, "job", "_INBOX.hostile.x", strings.Repeat("x", limit/jobs-len("job")-16))
	}
	for i, step := range [][2]string{{"+TERM", `{"job":4}`}, {"+ACK", `{"dead":1,"job":2}`}} {
		a.pub(a.from, "$JS.API.CONSUMER.MSG.NEXT.S.c", "_INBOX.hostile.x", "1")
		a.sleep(1e9)
		a.pub(a.from, fmt.Sprintf("$JS.ACK.S.c.1.%d.%[1]d.1.0", i+1), "_INBOX.hostile.x", step[0])
		a.sleep(2e9)
		if got := a.ask("STREAM.INFO.S", `{"subjects_filter":">"}`); !strings.Contains(got, step[1]) {
			t.Fatalf("after %s the stream does not hold %s: %s", step[0], step[1], got)
		}
	}
}

// TestCostlyConfigurationsAreRefused covers the parts of a request that are paid for with every message or every start.
func TestCostlyConfigurationsAreRefused(t *testing.T) {
	a := newAttack(t)
	deep, partition := repeated(300, "a", "."), `{"src":"s.*","dest":"{{partition(3`+strings.Repeat(",1", 1000)+`)}}"}`
	for i, config := range []string{
		`"sources":[` + repeated(1025, `{"name":"o#"}`, ",") + `]`,
		`"mirror":{"name":"O","subject_transforms":[` + repeated(1025, `{"src":"s.#","dest":"d"}`, ",") + `]}`,
		`"mirror":{"name":"O","subject_transforms":[` + partition + `]}`,
		`"subject_transform":` + partition,
		`"republish":` + partition,
		`"sources":[{"name":"O","subject_transforms":[{"src":"` + deep + `","dest":"d"}]}]`,
		`"sources":[{"name":"O","filter_subject":"` + deep + `"}]`,
		`"sources":[{"name":"O","filter_subject":"a 1 0\r\nMSG b","external":{"api":"a"}}]`,
		`"mirror":{"name":"O","external":{"api":"a","deliver":"` + deep + `"}}`,
		`"mirror":{"name":"O","external":{"api":"` + strings.Repeat("a", 5000) + `"}}`,
	} {
		if got := a.ask("STREAM.CREATE.S"+itoa(i), `{"name":"S`+itoa(i)+`",`+config+`}`); strings.Contains(got, "did_create") {
			t.Errorf("%.100s is accepted", config)
		}
	}
}

// TestPublishesThatScanAreAppliedOneByOne sends a burst of messages, each of which makes the stream visit all of its subjects.
func TestPublishesThatScanAreAppliedOneByOne(t *testing.T) {
	gate.Only(t, "builds a large state")

	const burst = 20
	expect := "Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: s.*.x#"
	for _, storage := range []string{"memory", "file"} {
		a := newAttack(t)
		a.ask("STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_rollup_hdrs":true,"allow_atomic":true,"storage":"`+storage+`"}`)
		a.carryOut(&hostile.Operation{Bytes: []byte(repeated(20_000, "PUB s.# 0\r\n\r\n", ""))})
		a.ask("STREAM.INFO.S", "")
		for _, message := range []string{withFields("s.a _INBOX.hostile.x", expect), withFields("s.*.y# _INBOX.hostile.x", "Nats-Rollup: sub")} {
			a.check("filling a stream")
			a.send(a.from, repeated(burst, message, ""))
			for acks, steps := 0, 0; acks < burst; steps++ {
				n := strings.Count(a.read(a.from), `"seq"`)
				if acks += n; n > burst/2 || steps > 1000 {
					t.Fatalf("%s, %q: %d messages were applied at once, %d after %d steps", storage, message, n, acks, steps)
				}
				a.sleep(1e6)
			}
		}
		for i := range burst {
			a.send(a.from, withFields("s.*.z"+itoa(i), "Nats-Rollup: sub\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: "+itoa(i+1)))
		}
		a.send(a.from, withFields("s.a _INBOX.hostile.x", "Nats-Batch-Id: b\r\nNats-Batch-Commit: 1\r\nNats-Batch-Sequence: "+itoa(burst+1)))
		a.sleep(1e9) // the batch is judged when its turn comes
		if got := a.read(a.from); !strings.Contains(got, "wildcard") {
			t.Errorf("%s: an atomic batch of them gets %q", storage, got)
		}
	}
}

func TestRestoreKeepsTheLimitOfConsumers(t *testing.T) {
	r := restoreRig{newRig(t, func(c *engine.Config) { c.JetStream.Limits.Account.MaxConsumers = 2 })}
	r.connect()
	for _, consumers := range []int{3, 2} {
		answer := r.restore(`{"name":"S"}`, archiveOf(consumers, archive.Message{Seq: 1, Subject: []byte("S")}))
		if (answer["error"] != nil) != (consumers > 2) {
			t.Errorf("%d consumers: %.200v", consumers, answer["error"])
		}
	}
}

func TestOneAccountLeavesBackupsAndRestoresToOthers(t *testing.T) {
	a := newAttack(t)
	a.ask("STREAM.CREATE.S", `{"name":"S"}`)
	for i := range jetstream.BackupSessionsMax {
		a.ask("STREAM.SNAPSHOT.S", `{"deliver_subject":"nobody"}`)
		a.ask("STREAM.RESTORE.R"+itoa(i), `{"config":{}}`)
	}
	a.pub(victim, "$JS.API.STREAM.SNAPSHOT.V", "in.x", `{"deliver_subject":"chunks"}`)
	a.pub(victim, "$JS.API.STREAM.RESTORE.R", "in.x", `{"config":{}}`)
	if got := a.read(victim); strings.Count(got, "MSG in.x") != 2 || strings.Contains(got, "error") {
		t.Errorf("the other account gets %q", got)
	}
}

// TestRingOfStreamsTakesOnlyItsShare lets messages circle between two streams while another account is active.
func TestRingOfStreamsTakesOnlyItsShare(t *testing.T) {
	a := newAttack(t)
	a.ask("STREAM.CREATE.A", `{"name":"A","max_msgs":1,"republish":{"src":"A","dest":"B"}}`)
	a.ask("STREAM.CREATE.B", `{"name":"B","max_msgs":1,"republish":{"src":"B","dest":"A"}}`)
	a.submitted = func([]event.Op) {
		if a.appends > 2000 {
			t.Fatal("the ring never pauses")
		}
	}
	a.sleep(1e6)
	a.check("creating a ring")
	a.send(a.from, strings.Repeat("PUB A 0\r\n\r\n", 100))
	for range 5 {
		before := a.appends
		if a.sleep(10e6); a.appends == before {
			t.Fatal("the ring stands still")
		}
		a.check("a ring of streams")
	}
}

// TestRepeatedIDsStopAtTheAccountLimit fills the account, and repeats the ID of a small message in a large one just as it leaves the
// duplicate window.
func TestRepeatedIDsStopAtTheAccountLimit(t *testing.T) {
	const hdr, large = "NATS/1.0\r\nNats-Msg-Id: a\r\n\r\n", 100_000
	for _, reply := range []string{"_INBOX.hostile.x", "_INBOX.hostile.b.1.ok.1.2.$FI"} {
		a := newAttackWith(t, large/2)
		a.ask("STREAM.CREATE.S", `{"name":"S","storage":"memory","allow_batched":true,"duplicate_window":100000000}`)
		a.send(a.from, withFields("S", "Nats-Msg-Id: a"))
		for range 5 {
			a.now.Wall += 60e6 // no timer runs, so the stream's own clock stays behind
			a.send(a.from, fmt.Sprintf("HPUB S %s %d %d\r\n%s%s\r\n", reply, len(hdr), len(hdr)+large, hdr, strings.Repeat("x", large)))
		}
		if got := a.read(a.from); !strings.Contains(got, "10002") {
			t.Errorf("%s: an expired ID gets %q", reply, got)
		}
		if got := a.ask("STREAM.INFO.S", ""); !strings.Contains(got, `"messages":1,`) {
			t.Errorf("%s: %s", reply, got)
		}
	}
}

// TestNamesOfSourcesAreBounded protects the checkpoint: a stream remembers 1,024 former sources by their filters and transforms, in one
// section, and a section of a gigabyte cannot be written.
func TestNamesOfSourcesAreBounded(t *testing.T) {
	a := newAttack(t)
	for _, c := range []struct {
		transforms int
		want       string
	}{{70, "transforms of a source"}, {60, `"created"`}} {
		list := repeated(c.transforms, `{"src":"o.#","dest":"`+strings.Repeat("x", 1000)+`"}`, ",")
		if got := a.ask("STREAM.CREATE.S", `{"name":"S","sources":[{"name":"O","subject_transforms":[`+list+`]}]}`); !strings.Contains(got, c.want) {
			t.Errorf("%d transforms: %.200s", c.transforms, got)
		}
	}
}

// TestRestoreTakesPositionsInItsOwnSourcesOnly restores an archive that names sources which the stream does not have.
func TestRestoreTakesPositionsInItsOwnSourcesOnly(t *testing.T) {
	r := limitedRig(t, "x")
	state := jsapi.StreamState{SourceSeqs: map[string]uint64{"O > >": 7, strings.Repeat("x", 1<<20): 1}}
	data := archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd((&archive.State{StreamState: state, Time: 1}).Append(nil)))
	r.submitted = func(ops []event.Op) {
		for _, op := range ops {
			for _, w := range op.Writes {
				for _, e := range w.Entries {
					if len(e.Data) >= 1<<20 {
						t.Errorf("an archive of %d bytes makes an entry of %d", len(data), len(e.Data))
					}
				}
			}
		}
	}
	r.restore(`{"name":"S","sources":[{"name":"O"}]}`, data)
	data, _ = r.backup("S", nil)
	if _, state := subjects(t, data); len(state.SourceSeqs) != 1 || state.SourceSeqs["O > >"] != 7 {
		t.Errorf("positions: %.100v", state.SourceSeqs)
	}
}
