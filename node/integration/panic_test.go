package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/sim/plants"
)

// TestPlantedPanicInOneStreamLeavesTheOthersAlone makes the purge of a stream panic on every replica. That stream stops, with a reason that
// names the entry and command; everything else keeps working, also after a restart. A version without the bug serves the stream again, with
// all of its messages.
func TestPlantedPanicInOneStreamLeavesTheOthersAlone(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) { panicInOneStream(t, servers) })
	}
}

func panicInOneStream(t *testing.T, servers int) {
	plants.Put(t, "purge-panics")
	c := newClusterOf(t, servers, func(*engine.Config) {})
	c.create("BAD", servers)
	c.create("GOOD", servers)
	var lines []string
	for _, r := range c.rigs {
		r.logged = func(line event.LogLine) { lines = append(lines, line.Text) }
	}
	published := 0
	publish := func(when string) {
		t.Helper()
		published++
		if got := c.request(published%servers, "GOOD", "x"); !strings.Contains(got, fmt.Sprintf(`"seq":%d`, published)) {
			t.Fatalf("%s: publish to the other stream: %s", when, got)
		}
	}
	c.request(0, "BAD", "x")
	publish("before")
	c.request(0, "$JS.API.STREAM.PURGE.BAD", "")
	const reason = "cannot be applied, because of a defect (command 1, purge: assertion failed: a planted fault is found"
	check := func(when string) {
		t.Helper()
		c.run(100)
		publish(when)
		stopped := 0
		for i, r := range c.rigs {
			got := r.health()
			if !strings.Contains(got, "$G > BAD") || strings.Contains(got, "GOOD") {
				t.Errorf("%s: health of server %d: %s", when, i, got)
			}
			if strings.Contains(got, reason) {
				stopped++
			}
		}
		if stopped <= servers/2 { // the last of three never learns that the entry is committed
			t.Errorf("%s: %d of %d servers say why the stream is stopped", when, stopped, servers)
		}
		if text := strings.Join(lines, "\n"); !strings.Contains(text, "The replica of stream '$G > BAD' on this server is stopped: entry ") ||
			!strings.Contains(text, reason) {
			t.Errorf("%s: the log says %q", when, text)
		}
		lines = nil
	}
	check("after the panic")
	c.restartAll()
	check("after a restart")
	plants.Activate(nil)
	c.restartAll()
	c.run(100)
	publish("without the defect")
	if got := c.request(0, "BAD", "x"); !strings.Contains(got, `"seq":2`) {
		t.Errorf("publish to the stream that was stopped: %s", got)
	}
	for i, r := range c.rigs {
		if got := r.health(); got != healthy {
			t.Errorf("without the defect: health of server %d: %s", i, got)
		}
	}
}
