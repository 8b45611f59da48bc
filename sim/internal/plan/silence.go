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
	if r.Chance(500) {
		g.addLongCut(r.Below(g.Nodes))
	}
}

// longCutMillis is above the five seconds for which clients wait for a PubAck, also on a slow clock. It is short enough that a server often
// still has its copy of a publish when the cut ends.
const longCutMillis = 6_400

// addLongCut cuts a server off after everything else, just before a client of each server publishes. The client of that server gives up
// before the cut ends, so the server must not repeat its publish.
func (g *generator) addLongCut(server int) {
	at := g.HealMillis + 4*g.ElectionMillis()
	g.Faults = append(g.Faults, Fault{AtMillis: at, DurMillis: longCutMillis, Nodes: 1 << server, Kind: FaultPartition, On: ShapeBoth})
	for stream := range g.Streams {
		for client := stream * g.Nodes; client < min(g.Clients, (stream+1)*g.Nodes); client++ {
			g.Ops = append(g.Ops, Op{AtMillis: at + 1, Client: client, Kind: OpPub, Stream: stream})
		}
	}
	g.HealMillis = at + longCutMillis + 1_000
}
