package conformance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/spec/oracle"
)

// drawSchedule draws the fields of a schedule, or of a message that ends one. None of them fires during the test.
func (r *streamRun) drawSchedule() [][2]string {
	t := r.t
	to := func(label string, tokens ...string) string { return r.name + "." + oneOf(t, label, tokens...) }
	if oneOf(t, "end", false, false, false, true) {
		return [][2]string{
			{"Nats-Schedule-Next", oneOf(t, "next", "purge", "purge", "2030-01-01T00:00:00Z")},
			{"Nats-Scheduler", to("scheduler", "a", "b", "c", "a.b", "*")},
		}
	}
	fields := [][2]string{
		{"Nats-Schedule", oneOf(t, "pattern", "@every 10h", "@every 10h", "@at 2099-01-01T00:00:00Z", "@at tomorrow", "@every 999ms", "x")},
		{"Nats-Schedule-Target", oneOf(t, "target", to("to", "to", "to", "a", "*", ""), to("near", "b"), "elsewhere")},
	}
	if oneOf(t, "no target", false, false, false, false, true) {
		fields = fields[:1]
	}
	options := [][2]string{
		{"Nats-Schedule-Source", to("source", "a", "b", "to", ">")}, {"Nats-Schedule-TTL", oneOf(t, "ttl", "5m", "never", "x", "0")},
		{"Nats-Schedule-Rollup", oneOf(t, "schedule rollup", "sub", "all")}, {"Nats-Schedule-Time-Zone", oneOf(t, "zone", "UTC", "Nowhere/X")},
		{"Nats-Rollup", oneOf(t, "rollup", "sub", "SUB", "all")}, {"Plain", "value"}, {"Nats-Msg-Id", "i1"},
	}
	for range oneOf(t, "options", 0, 0, 1, 2) {
		option := rapid.SampledFrom(options).Draw(t, "option")
		if !slices.ContainsFunc(fields, func(f [2]string) bool { return f[0] == option[0] }) {
			fields = append(fields, option)
		}
	}
	return fields
}

// TestScheduleChecksAgreeWithOracle publishes schedules with all kinds of mistakes.
func TestScheduleChecksAgreeWithOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &streamRun{t: t, name: uniqueName("S"), now: time.Now().UnixNano()}
		r.config = map[string]any{
			"name": r.name, "subjects": []string{r.name + ".>"}, "storage": oneOf(t, "storage", "memory", "file"),
			"allow_msg_schedules": oneOf(t, "allow_msg_schedules", true, true, true, false), "allow_msg_ttl": oneOf(t, "allow_msg_ttl", true, false),
		}
		r.start()
		defer r.close()
		for range rapid.IntRange(2, 12).Draw(t, "steps") {
			fields := r.drawSchedule()
			if oneOf(t, "plain", false, false, true) {
				fields = nil
			}
			r.publishMsg(r.drawSubject(), fields, "")
			r.get()
			r.check()
		}
	})
}

// TestScheduledMessagesAgreeWithOracle waits for what schedules publish.
func TestScheduledMessagesAgreeWithOracle(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		t.Run(storage, func(t *testing.T) {
			name := uniqueName("AT")
			o := oracle.New(createStream(t, map[string]any{
				"name": name, "subjects": []string{name + ".>"}, "storage": storage, "allow_msg_ttl": true, "allow_msg_schedules": true,
			}))
			defer mustCall(t, "STREAM.DELETE."+name, nil, nil)
			js, err := conn.JetStream()
			if err != nil {
				t.Fatal(err)
			}
			sub, err := js.SubscribeSync(name+".to.*", nats.OrderedConsumer())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := js.Publish(name+".value", []byte("value")); err != nil {
				t.Fatal(err)
			}
			o.Messages = append(o.Messages, oracle.Message{Seq: 1, Subject: name + ".value", Payload: "value"})
			at := time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano)
			schedules := [][]string{
				{"Nats-Schedule: @at " + at, "Plain: 1", "Nats-Msg-Id: 7", "Nats-Expected-Stream: " + name},
				{"Nats-Schedule: @every 1s", "Nats-Schedule-TTL: 1h", "Nats-Schedule-Rollup: sub"},
				{"Nats-Schedule: * * * * * *", "Nats-Schedule-Time-Zone: Asia/Tokyo", "Nats-Schedule-Source: " + name + ".value"},
				{"Nats-Schedule: @at 2001-01-01T00:00:00Z", "Nats-Schedule-Source: " + name + ".none"},
			}
			for i, fields := range schedules {
				m := nats.NewMsg(fmt.Sprint(name, ".at.", i))
				m.Data = []byte("own")
				for _, f := range append(fields, fmt.Sprint("Nats-Schedule-Target: ", name, ".to.", i)) {
					key, value, _ := strings.Cut(f, ": ")
					m.Header[key] = []string{value}
				}
				if _, err := js.PublishMsg(m); err != nil {
					t.Fatalf("publish %v: %v", fields, err)
				}
			}
			seen := make([]int, len(schedules))
			last := make([]int64, len(schedules)) // when each was due
			for !slices.Equal(seen, []int{1, 3, 3, 1}) {
				m, err := sub.NextMsg(requestTimeout)
				if err != nil {
					t.Fatalf("after %v: %v", seen, err)
				}
				i := int(m.Subject[len(m.Subject)-1] - '0')
				seen[i]++
				if seen[i] > 3 {
					seen[i] = 3
				}
				checkFired(t, o, fired{name, schedules[i], m, &last[i]})
			}
		})
	}
}

// fired is a message that a schedule published.
type fired struct {
	stream   string
	schedule []string
	msg      *nats.Msg
	due      *int64 // when the schedule was due, if it has fired before
}

func checkFired(t *testing.T, o *oracle.Stream, f fired) {
	t.Helper()
	about, err := f.msg.Metadata()
	if err != nil {
		t.Fatal(err)
	}
	var stored struct{ Message jsapi.StoredMsg }
	mustCall(t, "STREAM.MSG.GET."+f.stream, map[string]any{"seq": about.Sequence.Stream}, &stored)
	now := about.Timestamp.UnixNano()
	if *f.due == 0 {
		*f.due = now
	}
	i := f.msg.Subject[len(f.msg.Subject)-1:]
	header := "NATS/1.0\r\n" + strings.Join(f.schedule, "\r\n") + "\r\nNats-Schedule-Target: " + f.stream + ".to." + i + "\r\n\r\n"
	want := o.Firing(now, oracle.Message{Subject: f.stream + ".at." + i, Header: header, Payload: "own", Due: *f.due / 1e9 * 1e9})
	if got := string(stored.Message.Header); sortedLines(got) != sortedLines(want.Header) || string(stored.Message.Data) != want.Payload {
		t.Errorf("%v\nserver: %q %s\noracle: %q %s", f.schedule, got, stored.Message.Data, want.Header, want.Payload)
	}
	if next, err := time.Parse(time.RFC3339Nano, f.msg.Header.Get("Nats-Schedule-Next")); err == nil {
		*f.due = next.UnixNano()
	}
}
