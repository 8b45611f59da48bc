package conformance

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"
)

// TestCountersAgreeWithOracle publishes increments, and what a counter refuses.
func TestCountersAgreeWithOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &streamRun{t: t, name: uniqueName("S"), now: 1}
		r.config = map[string]any{
			"name": r.name, "subjects": []string{r.name + ".>"}, "storage": oneOf(t, "storage", "memory", "file"), "allow_msg_counter": true,
			"max_msgs_per_subject": oneOf(t, "max_msgs_per_subject", -1, 1, 2), "max_msg_size": oneOf(t, "max_msg_size", -1, 60), "allow_rollup_hdrs": true,
		}
		r.start()
		defer r.close()
		for range rapid.IntRange(3, 20).Draw(t, "steps") {
			switch oneOf(t, "step", "add", "add", "add", "add", "other", "delete", "purge") {
			case "add":
				fields := [][2]string{{"Nats-Incr", oneOf(t, "incr", "1", "+2", "-5", "0", "123456789012345678901234567890", "1.5", "x", "+")}}
				for _, f := range r.drawFields() {
					// Of a message that its total makes too large, and whose life time is invalid, the reference server reports the size.
					if f[0] == "Nats-TTL" && r.config["max_msg_size"] != -1 {
						continue
					}
					if f[0] != "Nats-Incr" && oneOf(t, "more", false, false, false, true) {
						fields = append(fields, f)
					}
				}
				r.publishMsg(r.drawSubject(), fields, oneOf(t, "payload", "", "", "", "", "", "1"))
			case "other":
				r.publish()
			case "delete":
				r.delete()
			case "purge":
				r.purge()
			}
			r.get()
			r.check()
		}
	})
}

// TestCountersOfSourcesAreMerged has a stream add the counters of two others to one of its own, and compares what it holds with that of
// the reference server.
func TestCountersOfSourcesAreMerged(t *testing.T) {
	name := uniqueName("SUM")
	for _, origin := range []string{"A", "B"} {
		createStream(t, map[string]any{"name": name + origin, "subjects": []string{name + origin + ".*"}, "allow_msg_counter": true, "storage": "file"})
		defer mustCall(t, "STREAM.DELETE."+name+origin, nil, nil)
	}
	js, err := conn.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	add := func(subject, incr string) {
		t.Helper()
		m := nats.NewMsg(subject)
		m.Header["Nats-Incr"] = []string{incr}
		if _, err := js.PublishMsg(m); err != nil {
			t.Fatalf("add %s to %s: %v", incr, subject, err)
		}
	}
	add(name+"A.x", "5")
	source := func(origin string) map[string]any {
		return map[string]any{"name": name + origin, "subject_transforms": []map[string]any{{"src": name + origin + ".*", "dest": name + ".$1"}}}
	}
	createStream(t, map[string]any{
		"name": name, "subjects": []string{name + ".*"}, "allow_msg_counter": true, "storage": "file", "sources": []any{source("A"), source("B")},
	})
	defer mustCall(t, "STREAM.DELETE."+name, nil, nil)
	add(name+"A.x", "2")
	add(name+"B.x", "-3")
	add(name+".x", "100")
	want := fmt.Sprintf(`{"val":"104"} {"%sA":{"%sA.x":"7"},"%sB":{"%sB.x":"-3"}}`, name, name, name, name)
	sums, err := js.SubscribeSync(name+".x", nats.OrderedConsumer())
	if err != nil {
		t.Fatal(err)
	}
	for got := ""; got != want; {
		m, err := sums.NextMsg(requestTimeout)
		if err != nil {
			t.Fatalf("merged %s, want %s: %v", got, want, err)
		}
		got = string(m.Data) + " " + m.Header.Get("Nats-Counter-Sources")
	}
}
