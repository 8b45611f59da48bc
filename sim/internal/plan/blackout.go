package plan

import (
	"slices"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
)

// Beyond marks faults that exceed the durability promise: a majority loses its newest acknowledged writes at once. The
// cluster must still recover everything older.
const Beyond = "beyond"

// makeBlackout makes the plan one in which servers sync at an interval, and all of them, or all but one, lose power at once. Nothing else
// goes wrong.
func (g *generator) makeBlackout() {
	r := g.rand("blackout")
	g.keepOnlyPublishes()
	g.Cluster.LazyMillis = int64(r.LogBetween(50, 2_000))
	if r.Chance(600) {
		g.Node.CheckpointBytes = keyed.Pick(r, 1<<10, 4<<10) // a checkpoint holds what the log of others has lost
	}
	unit := g.ElectionMillis()
	at := formedMillis + 4*unit + int64(r.Below(int(max(g.HealMillis/2, 1))))
	for i := range g.Nodes {
		// A server that starts late may have a longer log than those that have elected a leader by then.
		f := Fault{AtMillis: at, DurMillis: int64(r.LogBetween(1, int(6*unit))), Kind: FaultCrash, On: Beyond, Nodes: 1 << i, Disk: memfs.LoseAll.String()}
		if r.Chance(300) {
			f.Disk = memfs.KeepAll.String() // its disk happened to persist the unsynced writes
		}
		g.Faults = append(g.Faults, f)
	}
	g.HealMillis = max(g.HealMillis, at+8*unit)
	if r.Chance(300) {
		g.spareFromBlackout(r.Below(g.Nodes), at)
	}
}

// spareFromBlackout takes one server out of the blackout. The others stay down until it has had time to give up its leaderships. Clients
// pause, so that the groups are at rest with entries that are not synced yet.
func (g *generator) spareFromBlackout(node int, at int64) {
	unit := g.ElectionMillis()
	g.Cluster.LazyMillis = max(g.Cluster.LazyMillis, 12*unit)
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool { return o.AtMillis > at-3*unit && o.AtMillis < at+6*unit })
	g.Faults = slices.DeleteFunc(g.Faults, func(f Fault) bool { return f.On == Beyond && f.Nodes == 1<<node })
	for i := range g.Faults {
		if f := &g.Faults[i]; f.On == Beyond {
			f.DurMillis = max(f.DurMillis, 4*unit)
		}
	}
}

// keepOnlyPublishes leaves operations whose outcome can be judged though messages are lost in between: publishes and reads.
func (g *generator) keepOnlyPublishes() {
	g.makeFaultFree()
	g.Cluster.AloneMillis, g.Cluster.LazyMillis = 0, 0
	g.Consumers, g.Cluster.EndsAlone = nil, 0
	g.removeSideStreams()
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool { return o.Kind != OpPub && o.Kind != OpGet && o.Kind != OpInfo || o.Rollup })
	for i := range g.Streams {
		s := &g.Streams[i]
		s.Replicas, s.MaxMsgs, s.MaxBytes, s.MaxAgeMillis, s.MaxMsgsPerSubject, s.KV = 3, 0, 0, 0, 0, false
	}
}

// Forgiven returns the time, in milliseconds, in which acknowledged messages may be lost; false when none may.
func (p *Plan) Forgiven() (from, to int64, any bool) {
	for i := range p.Faults {
		f := &p.Faults[i]
		if f.On != Beyond {
			continue
		}
		since := f.AtMillis - 2*p.Cluster.LazyMillis - syncMillis
		if !any || since < from {
			from = since
		}
		to, any = max(to, f.AtMillis), true
	}
	return from, to, any
}

// syncMillis is the longest time that a due sync may take.
const syncMillis = 1_000
