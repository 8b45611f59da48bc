package plan

import (
	"slices"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
)

// Beyond marks faults that exceed the durability promise: a majority loses its newest acknowledged writes at once. The
// cluster must still recover everything older.
const Beyond = "beyond"

// beyonds is the share of cluster plans, per mille, with such a fault.
const beyonds = 40

// beyond applies this scenario to a share of the plans. It has its own random key, so that other plans are unaffected.
func beyond(p *Plan) {
	if keyed.Key(p.Seed).Rand("beyond").Chance(beyonds) && !p.Porcupine && p.Cluster.Bare == 0 {
		p.Blackout()
	}
}

// Blackout makes the plan one in which servers sync at an interval, and all of them, or all but one, lose power at once. Nothing else goes
// wrong.
func (p *Plan) Blackout() {
	r := keyed.Key(p.Seed).Rand("blackout")
	onlyPublishes(p)
	p.Cluster.LazyMillis = int64(r.LogBetween(50, 2_000))
	if r.Chance(600) {
		p.Node.CheckpointBytes = keyed.Pick(r, 1<<10, 4<<10) // a checkpoint holds what the log of others has lost
	}
	unit := p.ElectionMillis()
	at := formedMillis + 4*unit + int64(r.Below(int(max(p.HealMillis/2, 1))))
	for i := range p.Nodes {
		// A server that starts late may have a longer log than those that have elected a leader by then.
		f := Fault{AtMillis: at, DurMillis: int64(r.LogBetween(1, int(6*unit))), Kind: FaultCrash, On: Beyond, Nodes: 1 << i, Disk: memfs.LoseAll.String()}
		if r.Chance(300) {
			f.Disk = memfs.KeepAll.String() // its disk happened to persist the unsynced writes
		}
		p.Faults = append(p.Faults, f)
	}
	p.HealMillis = max(p.HealMillis, at+8*unit)
	if r.Chance(300) {
		p.spare(r.Below(p.Nodes), at)
	}
}

// spare takes one server out of the blackout. The others stay down until it has had time to give up its leaderships. Clients
// pause, so that the groups are at rest with entries that are not synced yet.
func (p *Plan) spare(node int, at int64) {
	unit := p.ElectionMillis()
	p.Cluster.LazyMillis = max(p.Cluster.LazyMillis, 12*unit)
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool { return o.AtMillis > at-3*unit && o.AtMillis < at+6*unit })
	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool { return f.On == Beyond && f.Nodes == 1<<node })
	for i := range p.Faults {
		if f := &p.Faults[i]; f.On == Beyond {
			f.DurMillis = max(f.DurMillis, 4*unit)
		}
	}
}

// onlyPublishes leaves operations whose outcome can be judged though messages are lost in between: publishes and reads.
func onlyPublishes(p *Plan) {
	p.Still()
	p.Cluster.AloneMillis, p.Cluster.LazyMillis = 0, 0
	p.Consumers, p.Mirrors, p.Rebirths, p.Queues, p.Solos, p.Medley, p.Batches = nil, nil, nil, nil, nil, nil, nil
	p.Pipeline, p.Bounds, p.Cluster.EndsAlone = nil, nil, 0
	p.Lives, p.Schedules, p.Move, p.Counters = nil, nil, nil, nil
	removeApps(p)
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool { return o.Kind != OpPub && o.Kind != OpGet && o.Kind != OpInfo || o.Rollup })
	for i := range p.Streams {
		s := &p.Streams[i]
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
