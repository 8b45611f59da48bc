package plan

import "math/bits"

// blockRotPerMille is the share of plans, per mille, in which message blocks are corrupted on a server that then becomes leader.
const blockRotPerMille = 120

// drawBlockRot corrupts message blocks on one server before they are read there, with the messages not cached in memory. confineDamage
// chooses the server.
func (g *generator) drawBlockRot() bool {
	r := g.rand("decay")
	if !g.draws(r, familyBlockRot, blockRotPerMille) || g.Porcupine {
		return false
	}
	g.Node.CacheBytes = 1
	g.Node.CheckpointBytes = min(g.Node.CheckpointBytes, 8<<10)
	for range r.Between(2, 4) {
		g.Faults = append(g.Faults, Fault{
			AtMillis: g.HealMillis/2 + int64(r.Below(int(g.HealMillis/2))), Kind: FaultRot, Disk: "blocks",
			DurMillis: int64(r.LogBetween(1, 300)), N: int64(r.Uint64() >> 1),
		})
	}
	if r.Chance(400) {
		g.Faults[len(g.Faults)-1].Disk = "checkpoint" // it says which blocks there are
	}
	g.HealMillis += 500
	SortByTime(g.Plan)
	return true
}

// leadRotten moves stream leadership to the server with damaged blocks and then reads from it.
func (g *generator) leadRotten() {
	victim, at := 0, g.HealMillis-400
	for i := range g.Faults {
		if f := &g.Faults[i]; f.Kind == FaultRot {
			victim = bits.TrailingZeros64(f.Nodes)
		}
	}
	for i := range g.Streams {
		g.Ops = append(g.Ops, Op{AtMillis: at, Client: i % g.Clients, Kind: OpStepDown, Stream: i, N: victim + 1})
	}
	SortByTime(g.Plan)
}
