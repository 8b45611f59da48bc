package aimed

import (
	"time"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// ClocksRow lets the clocks of some or all servers fall behind, and corrects them in up to four steps. It never sets a clock ahead of the
// true time. Any step may happen while its servers are down.
var ClocksRow = scenario.Row{Name: "clocks-behind", PerMille: 80, Excludes: excluded, Draw: drawClocks}

func drawClocks(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	all := 1<<max(p.Nodes, 1) - 1
	servers := uint64(keyed.Pick(r, all, all, r.Between(1, all)))
	at := int64(r.Between(int(p.HealMillis/4), int(p.HealMillis/2)))

	step := func(millis int64) {
		if r.Chance(300) {
			down := int64(r.LogBetween(10, 300))
			add(p, plan.Fault{AtMillis: at, DurMillis: down, Kind: plan.FaultCrash, Disk: memfs.KeepAll.String(), Nodes: servers}, down)
		}
		stays := int64(r.LogBetween(400, 3_000))
		add(p, plan.Fault{AtMillis: at + 1, Kind: plan.FaultClock, N: millis, Nodes: servers}, stays)

		// A stream learns the time only from its entries.
		at += stays
		for stream := range p.Streams {
			publish(d, stream, at-stays/4)
		}
	}

	behind := keyed.Pick(r, 5*time.Second, 90*time.Second, time.Hour, 72*time.Hour).Milliseconds()
	step(-behind)
	for range r.Below(4) {
		part := behind * int64(r.Between(10, 70)) / 100
		step(part)
		behind -= part
	}
	step(behind)
}
