package sites

import (
	"testing"
	"time"

	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/sim/world"
)

// TestPublishCrossesAThinLink stores 100 kB at the edge, for which a link of 50 kB/s needs two virtual seconds.
func TestPublishCrossesAThinLink(t *testing.T) {
	run := func(hub, edge int) (hash uint64) {
		tr := &trace.Trace{}
		outer := world.New(&plan.Plan{Disk: plan.Disk{SectorBytes: 512}}, tr)
		p := Start(outer, Config{HubServers: hub, EdgeServers: edge, Shape: network.Shape{BytesPerSecond: 50_000, Delay: 20 * time.Millisecond}})
		c := p.Hub.Connect(hub - 1)
		c.API("$JS.edge.API.STREAM.CREATE.S", `{"name":"S"}`, nil)
		p.Sleep(time.Second)

		begin := p.Now()
		ack := c.Request("S", make([]byte, 100_000), time.Minute)
		took := (p.Now() - begin).Truncate(time.Second / 4)
		if _, toEdge := p.Carried(); !ack.Succeeded() || took != 2*time.Second || toEdge/100_000 != 1 || p.Failed() {
			t.Errorf("hub of %d, edge of %d: %q after %v and %d bytes; %v", hub, edge, ack, took, toEdge, p.Failure())
		}
		return tr.Hash()
	}

	if run(1, 1) == run(1, 3) {
		t.Error("the hash of the run does not cover the sites")
	}
	if first := run(3, 3); run(3, 3) != first {
		t.Error("two runs differ")
	}
}
