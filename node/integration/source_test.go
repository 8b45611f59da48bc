package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
)

// TestSourcesAreCopiedOnceEach sources two streams, one of them twice, into a stream that also has its own messages.
func TestSourcesAreCopiedOnceEach(t *testing.T) {
	r, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.A", `{"name":"A","subjects":["a.*"]}`)
	for i := range 6 {
		ask("a."+string('x'+rune(i%2)), fmt.Sprint(i))
	}
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"allow_direct":true,"sources":[{"name":"A","filter_subject":"a.x","opt_start_seq":2},`+
		`{"name":"A","subject_transforms":[{"src":"a.y","dest":"y"}]},{"name":"B"}]}`)
	ask("s", "own")
	info := infoOf(t, ask("$JS.API.STREAM.INFO.S", ""))
	if info.State.Msgs != 6 || len(info.Sources) != 3 || info.Sources[0].Error != nil || !jsapi.CodeStreamNotFound.Is(info.Sources[2].Error) {
		t.Fatalf("holds %+v, sources %+v", info.State, info.Sources)
	}
	ask("$JS.API.STREAM.CREATE.B", `{"name":"B"}`)
	ask("B", "b")
	for range 2 {
		r.restart()
	}
	ask = r.asker(2)
	ask("a.x", "6")
	if info = infoOf(t, ask("$JS.API.STREAM.INFO.S", "")); info.State.Msgs != 8 || info.Sources[2].Error != nil || info.Sources[2].Lag != 0 {
		t.Fatalf("after restarts holds %+v, sources %+v", info.State, info.Sources[2])
	}
	for subject, want := range map[string]string{ // order-free: each is asked for by itself
		"a.x": "A 7 a.x > a.x", "y": "A 6 a.y y a.y", "B": "B 1 > > B",
	} {
		got := ask("$JS.API.DIRECT.GET.S", fmt.Sprintf(`{"last_by_subj":%q}`, subject))
		if !strings.Contains(got, "Nats-Stream-Source: "+want+" ") {
			t.Errorf("%s: %q", subject, got)
		}
	}
	ask("$JS.API.STREAM.DELETE.B", "")
	ask("$JS.API.STREAM.CREATE.B", `{"name":"B"}`)
	ask("B", "again")
	if info = infoOf(t, ask("$JS.API.STREAM.INFO.S", "")); info.State.Msgs != 9 {
		t.Fatalf("with a stream that was created again holds %+v, sources %+v", info.State, info.Sources[2])
	}
}

// TestWorkQueueIsMoved sources a work queue. Each message is stored once, also across restarts, and leaves the queue only after it has been
// stored.
func TestWorkQueueIsMoved(t *testing.T) {
	r, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.Q", `{"name":"Q","subjects":["q"],"retention":"workqueue"}`)
	ask("q", "1")
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","sources":[{"name":"Q"}],"max_msgs":2,"discard":"new"}`)
	for _, payload := range []string{"2", "3", "4"} {
		ask("q", payload)
	}
	check := func(queued, moved uint64) {
		t.Helper()
		q, s := infoOf(t, ask("$JS.API.STREAM.INFO.Q", "")), infoOf(t, ask("$JS.API.STREAM.INFO.S", ""))
		if q.State.Msgs != queued || s.State.Msgs != moved || q.State.Consumers != 1 {
			t.Fatalf("the queue holds %+v, the other stream %+v", q.State, s.State)
		}
	}
	check(2, 2)
	r.restart()
	ask = r.asker(1)
	check(2, 2)
	ask("$JS.API.STREAM.UPDATE.S", `{"name":"S","sources":[{"name":"Q"}],"max_msgs":9,"discard":"new"}`)
	check(0, 4)
	if got := ask("$JS.API.CONSUMER.LIST.Q", ""); !strings.Contains(got, `"push_bound":true`) {
		t.Errorf("consumers of the queue: %s", got)
	}
	ask("$JS.API.STREAM.DELETE.S", "")
	if got := ask("$JS.API.CONSUMER.NAMES.Q", ""); !strings.Contains(got, `"consumers":[]`) {
		t.Errorf("consumers of the queue after the other stream is gone: %s", got)
	}
}
