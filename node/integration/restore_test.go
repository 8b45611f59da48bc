package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/node/engine"
)

// restoreRig is a rig with one client that takes answers and archives.
type restoreRig struct{ *rig }

func newRestoreRig(t *testing.T) restoreRig {
	r := restoreRig{newRig(t, func(c *engine.Config) {
		c.JetStream.Domain = "D"
		c.Limits.PingIntervalNanos = int64(time.Hour)
	})}
	r.connect()
	return r
}

// sleep lets time pass, and drops the first PING of the server.
func (r restoreRig) sleep(nanos int64) {
	r.rig.sleep(nanos)
	r.read(1)
}

// idle gives copies the time for several attempts.
func (r restoreRig) idle() {
	for range 10 {
		r.sleep(int64(time.Second))
	}
}

func (r restoreRig) connect() {
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
}

// must makes a request that has to succeed.
func (r restoreRig) must(subject, body string) map[string]any {
	r.t.Helper()
	answer := r.api(subject, body)
	if answer == nil || answer["error"] != nil {
		r.t.Fatalf("%s %s: %v", subject, body, answer)
	}
	return answer
}

// stream creates or updates a stream with the given members of its configuration.
func (r restoreRig) stream(verb, name, members string) {
	r.t.Helper()
	r.must("STREAM."+verb+"."+name, fmt.Sprintf(`{"name":%q,%s}`, name, members))
}

// consumer creates or updates a durable consumer of S with explicit acks. members is empty or begins with a comma.
func (r restoreRig) consumer(name, members string) {
	r.t.Helper()
	r.must("CONSUMER.CREATE.S."+name, fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit"%s}}`, name, members))
}

func (r restoreRig) publish(subject string, payloads ...string) {
	for _, payload := range payloads {
		r.pub(1, subject, "", payload)
	}
}

// pull returns what the consumer c of S has to deliver now.
func (r restoreRig) pull() (got []delivered) {
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "answer", `{"batch":100,"no_wait":true}`)
	for _, m := range r.messages(1) {
		if m.reply != "" {
			got = append(got, m)
		}
	}
	return got
}

// payloads returns those of a stream, separated by spaces.
func (r restoreRig) payloads(stream string) string {
	r.t.Helper()
	data, _ := r.backup(stream, nil)
	var reader archive.Reader
	reader.Feed(data)
	batch, err := reader.Read()
	if err != nil {
		r.t.Fatal(err)
	}
	var all []string
	for _, m := range batch.Messages {
		all = append(all, string(m.Payload))
	}
	return strings.Join(all, " ")
}

func (r restoreRig) config(stream string) string {
	r.t.Helper()
	text, err := json.Marshal(r.must("STREAM.INFO."+stream, "")["config"])
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

// takeOut backs a stream up and deletes it. The result restores it.
func (r restoreRig) takeOut(stream string) (restore func()) {
	r.t.Helper()
	config := r.config(stream)
	data, _ := r.backup(stream, nil)
	r.must("STREAM.DELETE."+stream, "")
	return func() {
		r.t.Helper()
		r.mustRestore(config, data)
		if restored := r.config(stream); restored != config {
			r.t.Errorf("the configuration was\n%s and is\n%s", config, restored)
		}
	}
}

func (r restoreRig) mustRestore(config string, data []byte) {
	r.t.Helper()
	if answer := r.restore(config, data); answer["error"] != nil {
		r.t.Fatal(answer["error"])
	}
}

func (r restoreRig) expectPayloads(stream, want string) {
	r.t.Helper()
	if got := r.payloads(stream); got != want {
		r.t.Errorf("%s has %q, want %q", stream, got, want)
	}
}

// oneMessageArchive returns an archive with one message on the subject s, made at the given time.
func oneMessageArchive(now int64, consumers ...archive.Consumer) []byte {
	plain := (&archive.State{StreamState: jsapi.StreamState{Msgs: 1, FirstSeq: 1, LastSeq: 1, Consumers: len(consumers)}, Time: now}).Append(nil)
	for i := range consumers {
		plain = archive.AppendConsumer(plain, &consumers[i], now)
	}
	plain = archive.AppendMessage(plain, &archive.Message{Seq: 1, Time: now, Subject: []byte("s"), Payload: []byte("a")})
	return archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(plain))
}

func TestWhatUpdatesLeaveBehindIsRestored(t *testing.T) {
	const plain = `"subjects":["s","dead"]`
	for _, test := range []struct{ name, before, consumer, after string }{
		{"max_consumers lowered", plain, "", plain + `,"max_consumers":1`},
		{"dead letters left the stream", plain, `,"filter_subject":"s","metadata":{"weir.dead_letter_subject":"dead"}`, `"subjects":["s"]`},
		{"deliver subject entered the stream", plain, `,"deliver_subject":"out"`, `"subjects":["s","out"]`},
		{"consumer limits added", plain, `,"max_ack_pending":5`, plain + `,"consumer_limits":{"inactive_threshold":3600000000000}`},
		{"sealed with schedules", plain + `,"allow_msg_schedules":true`, "", plain + `,"allow_msg_schedules":true,"sealed":true`},
		{"sealed with markers", plain, "", plain + `,"subject_delete_marker_ttl":1000000000,"sealed":true`},
		{"sealed counters", plain + `,"allow_msg_counter":true`, "", plain + `,"allow_msg_counter":true,"sealed":true`},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRestoreRig(t)
			r.stream("CREATE", "S", test.before)
			r.consumer("c", test.consumer)
			r.consumer("d", "")
			r.stream("UPDATE", "S", test.after)
			want := fmt.Sprint(r.must("CONSUMER.INFO.S.c", "")["config"])
			r.takeOut("S")()
			if got := fmt.Sprint(r.must("CONSUMER.INFO.S.c", "")["config"]); got != want {
				t.Errorf("the consumer was\n%s and is\n%s", want, got)
			}
		})
	}
}

func TestCopyIsRestoredAfterItsOriginsChanged(t *testing.T) {
	r := newRestoreRig(t)
	r.stream("CREATE", "A", `"subjects":["a"],"max_msg_size":1000`)
	r.stream("CREATE", "B", `"subjects":["b"]`)
	r.stream("CREATE", "S", `"sources":[{"name":"A"},{"name":"B"}],"max_msg_size":1000`)
	r.stream("UPDATE", "A", `"subjects":["a"],"max_msg_size":2000`)
	r.stream("UPDATE", "B", `"subjects":["b"],"sources":[{"name":"A"}]`)
	r.takeOut("S")()

	config := r.config("S")
	data, _ := r.backup("S", nil)
	r.must("STREAM.DELETE.S", "")
	r.stream("UPDATE", "B", `"subjects":["b"],"sources":[{"name":"S"}]`)
	if answer := r.restore(config, data); !strings.Contains(fmt.Sprint(answer["error"]), "cycle") {
		t.Errorf("a stream that would copy itself: %v", answer)
	}
}

func TestRestoredConsumerHasNoMoreReplicasThanItsStream(t *testing.T) {
	r := newRestoreRig(t)
	config := &jsapi.ConsumerConfig{Durable: "c", AckPolicy: jsapi.AckExplicit, Replicas: 3}
	r.mustRestore(`{"name":"S","subjects":["s"]}`, oneMessageArchive(1, archive.Consumer{Name: "c", Config: config}))
	if got := r.pull(); len(got) != 1 {
		t.Errorf("it delivers %v", got)
	}
}

func TestSourcingConsumerDoesNotUseUpMaxConsumers(t *testing.T) {
	r := newRestoreRig(t)
	r.stream("CREATE", "S", `"subjects":["s"],"retention":"interest","max_consumers":1`)
	r.stream("CREATE", "M", `"mirror":{"name":"S"}`)
	r.consumer("c", "")
	r.publish("s", "a")
	r.takeOut("S")()
	r.expectPayloads("S", "a")
	if answer := r.api("CONSUMER.CREATE.S.d", `{"stream_name":"S","config":{"durable_name":"d"}}`); answer["error"] == nil {
		t.Error("a second consumer is accepted")
	}
}

func TestInterestStreamIsRestoredWithoutItsConsumers(t *testing.T) {
	r := newRestoreRig(t)
	r.mustRestore(`{"name":"S","subjects":["s"],"retention":"interest"}`, oneMessageArchive(1))
	r.sleep(int64(time.Minute))
	r.expectPayloads("S", "a")
	r.consumer("c", "")
	for _, m := range r.pull() {
		r.pub(1, m.reply, "", "")
	}
	r.expectPayloads("S", "")
}

func TestRestoredConsumerOwesWhatHadReachedALiftedMaxDeliver(t *testing.T) {
	r := newRestoreRig(t)
	r.stream("CREATE", "S", `"subjects":["s"],"retention":"interest"`)
	r.consumer("c", `,"max_deliver":1`)
	r.publish("s", "a")
	reply := r.pull()[0].reply
	r.pub(1, reply, "", "-NAK")
	r.consumer("c", `,"max_deliver":-1`)
	r.takeOut("S")()
	// The end of another consumer removes what nobody owes.
	r.consumer("d", "")
	r.must("CONSUMER.DELETE.S.d", "")
	r.expectPayloads("S", "a")
	r.pub(1, reply, "", "+ACK")
	r.expectPayloads("S", "")
}

func TestRestoreKeepsWhenAMessageIsDue(t *testing.T) {
	for _, test := range []struct {
		name, consumer string
		delay          time.Duration
	}{
		{"longer than the ack wait", `,"ack_wait":2000000000`, time.Minute},
		{"shorter than the ack wait", `,"ack_wait":3600000000000`, time.Minute},
		{"with a back-off", `,"backoff":[2000000000,9000000000]`, time.Minute},
		{"without an ack wait", `,"backoff":[0]`, time.Minute},
		{"at once without an ack wait", `,"backoff":[0]`, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRestoreRig(t)
			r.stream("CREATE", "S", `"subjects":["s"]`)
			r.consumer("c", test.consumer)
			r.publish("s", "a")
			r.pub(1, r.pull()[0].reply, "", fmt.Sprintf(`-NAK {"delay":%d}`, test.delay))
			r.takeOut("S")()
			r.takeOut("S")()
			r.expectDueAfter(test.delay)
		})
	}
}

func (r restoreRig) expectDueAfter(delay time.Duration) {
	r.t.Helper()
	if delay > 0 {
		r.sleep(int64(delay - time.Second))
		if len(r.pull()) > 0 {
			r.t.Fatal("the message comes early")
		}
	}
	r.sleep(int64(2 * time.Second))
	if len(r.pull()) != 1 {
		r.t.Error("the message does not come when it is due")
	}
}

// nats-server expresses a delay by a time of delivery in the future.
func TestRestoreKeepsTheDelaysOfNATSServer(t *testing.T) {
	r := newRestoreRig(t)
	r.stream("CREATE", "CLOCK", `"subjects":["clock"]`)
	now, err := time.Parse(time.RFC3339Nano, r.must("STREAM.INFO.CLOCK", "")["ts"].(string))
	if err != nil {
		t.Fatal(err)
	}
	r.mustRestore(`{"name":"S","subjects":["s"]}`, oneMessageArchive(now.UnixNano(), archive.Consumer{
		Name: "c", Config: &jsapi.ConsumerConfig{Durable: "c", AckPolicy: jsapi.AckExplicit, AckWait: 10 * time.Second},
		Progress: consumer.Progress{
			Delivered: consumer.Position{Consumer: 1, Stream: 1},
			Pending:   []consumer.Outstanding{{Seq: 1, ConsumerSeq: 1, Deliveries: 1, Time: now.Add(50 * time.Second).UnixNano()}},
		},
	}))
	r.expectDueAfter(time.Minute)
}

func TestRestoredStreamGoesOnInASourceThatWasRecreatedBefore(t *testing.T) {
	for _, retention := range []string{"limits", "workqueue"} {
		for _, copied := range [][]string{nil, {"x"}} {
			t.Run(fmt.Sprint(retention, copied), func(t *testing.T) {
				r := newRestoreRig(t)
				origin := fmt.Sprintf(`"subjects":["o"],"retention":%q`, retention)
				r.stream("CREATE", "O", origin)
				r.stream("CREATE", "S", `"sources":[{"name":"O"}]`)
				r.publish("o", "a", "b", "c")
				r.must("STREAM.DELETE.O", "")
				r.stream("CREATE", "O", origin)
				r.publish("o", copied...)
				r.idle()
				restore := r.takeOut("S")
				r.publish("o", "y", "z")
				restore()
				r.idle()
				r.expectPayloads("S", strings.Join(append(append([]string{"a b c"}, copied...), "y z"), " "))
			})
		}
	}
}

func TestRestoredStreamNoticesWhatBecameOfItsSource(t *testing.T) {
	t.Run("local", func(t *testing.T) { testOriginsOfRestoredCopies(t, originKinds["local"]) })
	t.Run("external", func(t *testing.T) { testOriginsOfRestoredCopies(t, originKinds["external"]) })
}

func testOriginsOfRestoredCopies(t *testing.T, via string) {
	const origin = `"subjects":["o"]`
	for _, test := range []struct {
		name string
		// meanwhile happens between the backup of the copy and its restore. older is a backup of the origin from before "b".
		meanwhile func(r restoreRig, older []byte)
		diverged  bool
	}{
		{"unchanged", func(restoreRig, []byte) {}, false},
		{"restored", func(r restoreRig, _ []byte) { r.takeOut("O")() }, false},
		{"recreated", func(r restoreRig, _ []byte) {
			r.must("STREAM.DELETE.O", "")
			r.stream("CREATE", "O", origin)
		}, true},
		{"restored from an older backup", func(r restoreRig, older []byte) {
			r.must("STREAM.DELETE.O", "")
			r.mustRestore(`{"name":"O",`+origin+`}`, older)
		}, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRestoreRig(t)
			r.stream("CREATE", "O", origin)
			r.stream("CREATE", "S", `"sources":[{"name":"O"`+via+`}]`)
			r.stream("CREATE", "M", `"mirror":{"name":"O"`+via+`}`)
			r.publish("o", "a")
			older, _ := r.backup("O", nil)
			r.publish("o", "b")
			r.idle()
			restoreS, restoreM := r.takeOut("S"), r.takeOut("M")
			r.sleep(int64(time.Second))
			test.meanwhile(r, older)
			r.publish("o", "x", "y", "z")
			restoreS()
			restoreM()
			r.idle()
			r.restart()
			r.connect()
			r.idle()
			r.expectPayloads("S", "a b x y z")
			if test.diverged {
				if got := r.gathered("M"); !strings.HasPrefix(got, "2 ") || !strings.Contains(got, "recreated") {
					t.Errorf("the mirror has %s", got)
				}
				r.must("STREAM.PURGE.M", "")
				r.idle()
			}
			r.expectPayloads("M", r.payloads("O"))
		})
	}
}

// The mirror has the first sequence of its origin, and no timestamp.
func TestRestoredMirrorThatHadCopiedNothingMissesNothing(t *testing.T) {
	for kind, via := range originKinds {
		for name, recreated := range map[string]bool{"unchanged": false, "recreated": true} {
			t.Run(kind+" "+name, func(t *testing.T) {
				r := newRestoreRig(t)
				r.stream("CREATE", "O", `"subjects":["o"],"first_seq":3`)
				r.stream("CREATE", "M", `"mirror":{"name":"O"`+via+`}`)
				r.idle()
				restore := r.takeOut("M")
				if recreated {
					r.must("STREAM.DELETE.O", "")
					r.stream("CREATE", "O", `"subjects":["o"]`)
				}
				r.publish("o", "x", "y", "z")
				restore()
				r.idle()
				r.expectPayloads("M", "x y z")
			})
		}
	}
}

func TestRemovedSourceKeepsItsPositionThroughARestore(t *testing.T) {
	for _, via := range originKinds {
		r := newRestoreRig(t)
		sourcing := `"subjects":["s"],"sources":[{"name":"O"` + via + `}]`
		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.stream("CREATE", "S", sourcing)
		r.publish("o", "a", "b")
		r.idle()
		r.stream("UPDATE", "S", `"subjects":["s"]`)
		r.takeOut("S")()
		r.must("STREAM.DELETE.O", "")
		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.publish("o", "x", "y", "z")
		r.stream("UPDATE", "S", sourcing)
		r.idle()
		r.expectPayloads("S", "a b x y z")
	}
}

// The origin is a mirror, and so has the timestamps of another stream.
func TestRestoredStreamNoticesANewOriginWithOlderMessages(t *testing.T) {
	for _, test := range []struct{ via, older, mirrored, want string }{
		{"local", "x y z", "OLD", "a b x y z"},
		{"local", "x", "OLD", "a b x"},
		{"local", "x", "NEW", "a b"},
		{"external", "x y z", "OLD", "a b x y z"},
		{"external", "x", "NEW", "a b"},
	} {
		r := newRestoreRig(t)
		r.stream("CREATE", "OLD", `"subjects":["old"]`)
		r.publish("old", strings.Fields(test.older)...)
		r.idle()
		r.stream("CREATE", "NEW", `"subjects":["new"]`)
		r.stream("CREATE", "O", `"mirror":{"name":"NEW"}`)
		r.stream("CREATE", "S", `"sources":[{"name":"O"`+originKinds[test.via]+`}]`)
		r.publish("new", "a", "b")
		r.idle()
		restore := r.takeOut("S")
		r.must("STREAM.DELETE.O", "")
		r.stream("CREATE", "O", `"mirror":{"name":"`+test.mirrored+`"}`)
		r.idle()
		restore()
		r.idle()
		r.expectPayloads("S", test.want)
	}
}

func TestRestoredStreamLeavesTheJobsThatItHadPassedOver(t *testing.T) {
	r := newRestoreRig(t)
	r.stream("CREATE", "O", `"subjects":["o.*"],"retention":"workqueue"`)
	r.stream("CREATE", "S", `"sources":[{"name":"O","opt_start_seq":2}]`)
	r.publish("o.b", "b1")
	r.publish("o.a", "a1")
	r.idle()
	r.stream("UPDATE", "S", `"sources":[{"name":"O"}]`)
	r.publish("o.b", "b2")
	r.idle()
	restore := r.takeOut("S")
	r.idle()
	r.publish("o.b", "b3")
	restore()
	r.idle()
	r.expectPayloads("S", "a1 b2 b3")
	r.expectPayloads("O", "b1")
}

func TestBackupFitsTheLimitThatItsStreamsHaveUsedUp(t *testing.T) {
	const limit = 64 << 10
	for name, limited := range map[string]func(*engine.Config){
		"server":  limitedTo(limit),
		"account": func(c *engine.Config) { c.JetStream.Limits.Account.MaxStore = limit },
	} {
		t.Run(name, func(t *testing.T) {
			r := restoreRig{newRig(t, limited)}
			r.connect()
			r.stream("CREATE", "EARLY", `"subjects":["early"]`)
			r.stream("CREATE", "S", fmt.Sprintf(`"subjects":["s"],"max_bytes":%d`, limit))
			r.consumer("c", "")
			r.publish("early", strings.Repeat("x", 100))
			for range limit / 100 {
				r.publish("s", strings.Repeat("x", 100))
			}
			r.publish("early", strings.Repeat("x", 100))

			early, full := r.payloads("EARLY"), r.payloads("S")
			restoreEarly, restoreFull := r.takeOut("EARLY"), r.takeOut("S")
			restoreFull()
			restoreEarly()
			r.expectPayloads("EARLY", early)
			r.expectPayloads("S", full)
		})
	}
}
