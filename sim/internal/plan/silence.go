package plan

import "slices"

// silencePerMille is the share of cluster plans, per mille, in which the catalog leader goes silent while the catalog is idle. The
// followers must detect that on their own, however long the group has been quiescent.
const silencePerMille = 40

// silenceUnits is the duration of the silence, in the units of the bound on electing a new leader.
const silenceUnits = 12

// ElectionMillis returns the longest election timeout plus the time for an election's syncs.
func (p *Plan) ElectionMillis() int64 {
	return 2*p.Cluster.TickMillis*int64(p.Cluster.ElectionTicks) + 4*(p.Disk.SyncMinMicros+p.Disk.SyncMeanMicros)/1000
}

// drawSilence applies this scenario to a share of the plans.
func (g *generator) drawSilence() {
	if g.draws(g.rand("silent"), familySilentLeader, silencePerMille) && !g.Porcupine {
		g.makeSilence()
	}
}

// makeSilence makes the plan one in which nothing else goes wrong.
func (g *generator) makeSilence() {
	r := g.rand("who is silent")
	g.makeFaultFree()
	at := max(g.HealMillis/2, formedMillis) + 4*g.ElectionMillis()
	f := Fault{AtMillis: at, DurMillis: silenceUnits * g.ElectionMillis(), Leads: catalogGroup, Kind: FaultPartition, Hold: true}
	if r.Chance(500) {
		f.Kind, f.Hold = FaultPause, false
	}
	g.Faults = []Fault{f}
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool {
		switch o.Kind {
		case OpScratch, OpUpdate, OpScale, OpPeerRemove, OpMetaStepDown:
			return true
		}
		return false
	})
	g.HealMillis = max(g.HealMillis, at+f.DurMillis+10)
}
