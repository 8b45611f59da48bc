package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/header"
)

// TestStoredMessagesArePublishedAgain checks that each stored message is republished exactly once, that duplicates and rejected messages
// are not, and that a restart republishes nothing.
func TestStoredMessagesArePublishedAgain(t *testing.T) {
	r, ask := newMirrored(t)
	r.send(1, "SUB again.> 2\r\n")
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"],"subject_transform":{"src":"s.*","dest":"s.x.$1"},`+
		`"republish":{"src":"s.x.*","dest":"again.$1"}}`)
	again := func(headers, payload string) int {
		t.Helper()
		r.read(1)
		headers = "NATS/1.0\r\n" + headers + "\r\n"
		r.send(1, fmt.Sprintf("HPUB s.a in.x %d %d\r\n%s%s\r\n", len(headers), len(headers+payload), headers, payload))
		got := r.read(1)
		if strings.Contains(got, "HMSG again.a 2") && !strings.Contains(got, "Nats-Stream: S\r\nNats-Subject: s.x.a\r\nNats-Sequence: ") {
			t.Fatalf("published again: %q", got)
		}
		return strings.Count(got, "HMSG again.a 2")
	}
	for _, step := range []struct {
		headers string
		want    int
	}{{"Nats-Msg-Id: 1\r\n", 1}, {"Nats-Msg-Id: 1\r\n", 0}, {"Nats-Expected-Last-Sequence: 7\r\n", 0}, {"Nats-Msg-Id: 2\r\n", 1}} {
		if got := again(step.headers, "x"); got != step.want {
			t.Fatalf("with %q published again %d times", step.headers, got)
		}
	}
	r.restart()
	ask = r.asker(2)
	r.send(2, "SUB again.> 2\r\n")
	if got := r.read(2); strings.Contains(got, "again.a") {
		t.Fatalf("after a restart: %q", got)
	}
	ask("$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["s.*"],"republish":{"dest":"again.>","headers_only":true}}`)
	if got := ask("s.a", "four"); !strings.Contains(got, "Nats-Last-Sequence: 0\r\nNats-Msg-Size: 4\r\n\r\n\r\n") {
		t.Fatalf("headers only: %q", got)
	}
}

// TestTransformsOfASourceDoNotForgeHeaders hides a header field in the argument of a function. The destination is a part of the
// Nats-Stream-Source header of each copy.
func TestTransformsOfASourceDoNotForgeHeaders(t *testing.T) {
	_, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.O", `{"name":"O","subjects":["o.*"]}`)
	ask("o.a", "x")
	created := ask("$JS.API.STREAM.CREATE.S", `{"name":"S","allow_direct":true,"sources":[{"name":"O",`+
		`"subject_transforms":[{"src":"o.*","dest":"s.{{split(1,-\r\nForged:yes\r\nRest:)}}"}]}]}`)
	if !strings.Contains(created, "invalid mapping destination") {
		t.Errorf("the stream is created, and holds %q", ask("$JS.API.DIRECT.GET.S", `{"seq":1}`))
	}
}

// TestSpacesInATransformDoNotShiftTheSourceHeader adds up two counters. The sum tells them apart by the subject in Nats-Stream-Source.
func TestSpacesInATransformDoNotShiftTheSourceHeader(t *testing.T) {
	r, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.O", `{"name":"O","subjects":["o.*"],"allow_msg_counter":true}`)
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","allow_direct":true,"allow_msg_counter":true,"sources":[{"name":"O",`+
		`"subject_transforms":[{"src":"o.*","dest":"s.{{partition(1, 1)}}"}]}]}`)
	for _, to := range []string{"o.a", "o.b"} {
		const headers = "NATS/1.0\r\nNats-Incr: 5\r\n\r\n"
		r.send(1, fmt.Sprintf("HPUB %s in.x %d %d\r\n%s\r\n", to, len(headers), len(headers), headers))
	}
	got := ask("$JS.API.DIRECT.GET.S", `{"last_by_subj":"s.0"}`)
	if !strings.Contains(got, `{"val":"10"}`) {
		t.Errorf("the sum is %q", got)
	}
	// A restore finds the position in the source by this name.
	_, field, _ := strings.Cut(got, header.StreamSource+": ")
	if name, seq, _ := header.ParseSource([]byte(field)); string(name) != "O o.* s.{{partition(1, 1)}}" || seq != 2 {
		t.Errorf("the source is %q at %d", name, seq)
	}
}
