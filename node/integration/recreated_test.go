package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/node/event"
)

// A snapshot of the catalog ends the old stream, and with it its reads, before it opens the new one of the same name.
func TestReadWaitsWhileASnapshotReplacesItsStream(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	cut := slices.Index([]string{"n1", "n2", "n3"}, c.leaderOf("S"))
	other, third := (cut+1)%3, (cut+2)%3
	frozen := c.rigs[cut]
	frozen.open(1, `"headers":true`)
	frozen.send(1, "SUB reply 1\r\n")
	c.kill(cut)
	frozen.pub(1, "$JS.API.STREAM.MSG.GET.S", "reply", `{"seq":1}`)
	frozenAt := frozen.now
	c.run(60)
	c.expect(other, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	for _, name := range []string{"S", "A", "B"} { // enough for a checkpoint of the catalog
		c.expect(other, "$JS.API.STREAM.CREATE."+name, `{"name":"`+name+`","metadata":{"text":"`+strings.Repeat("x", 40_000)+`"}}`, `"created"`)
	}
	for _, i := range []int{other, third} {
		c.rigs[i].node.Step(event.Input{Kind: event.Shutdown}) // takes a checkpoint
		c.settle()
		c.kill(i)
	}
	c.restart(other)
	c.restart(third)
	c.run(60)
	frozen.now = frozenAt
	c.down[cut] = false
	c.connect(cut, other)
	c.connect(cut, third)
	c.run(60)
	if got := frozen.out[1].String(); !strings.Contains(got, `"err_code":10008`) {
		t.Errorf("the read is answered with %q, want that JetStream is temporarily unavailable", got)
	}
}
