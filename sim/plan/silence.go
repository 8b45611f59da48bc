package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// silences is the share of cluster plans, per mille, in which the catalog leader goes silent while the catalog is idle. The followers must
// detect that on their own, however long the group has been quiescent.
const silences = 40

// silenceUnits is the duration of the silence, in the units of the bound on electing a new leader.
const silenceUnits = 12

// ElectionMillis returns the longest election timeout plus the time for an election's syncs.
func (p *Plan) ElectionMillis() int64 {
	return 2*p.Cluster.TickMillis*int64(p.Cluster.ElectionTicks) + 4*(p.Disk.SyncMinMicros+p.Disk.SyncMeanMicros)/1000
}

// silence applies this scenario to a share of the plans. It has its own random key, so that other plans are unaffected.
func (p *Plan) silence() {
	if keyed.Key(p.Seed).Rand("silent").Chance(silences) && !p.Porcupine {
		p.Silence()
	}
}

// Silence makes the plan one in which nothing else goes wrong.
func (p *Plan) Silence() {
	r := keyed.Key(p.Seed).Rand("who is silent")
	p.Still()
	at := max(p.HealMillis/2, formedMillis) + 4*p.ElectionMillis()
	f := Fault{AtMillis: at, DurMillis: silenceUnits * p.ElectionMillis(), Leads: catalogGroup, Kind: FaultPartition, Hold: true}
	if r.Chance(500) {
		f.Kind, f.Hold = FaultPause, false
	}
	p.Faults = []Fault{f}
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool {
		switch o.Kind {
		case OpScratch, OpUpdate, OpScale, OpPeerRemove, OpMetaStepDown:
			return true
		}
		return false
	})
	p.HealMillis = max(p.HealMillis, at+f.DurMillis+10)
}
