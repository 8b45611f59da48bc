package plan

import "weir/sim/internal/keyed"

// Shares of plans, per mille, in which servers restart with another configuration, and on a copy of their data directory.
const (
	reconfiguredPerMille = 300
	restoredPerMille     = 80
)

// changeBetweenStarts adds an operator's changes to some plans.
func (g *generator) changeBetweenStarts() {
	g.Node.drawMemory(g.rand("memory"))

	r := g.rand("between starts")
	if g.Plant != "" || len(g.Faults) == 0 {
		return
	}
	g.Node.Reconfigured = r.Chance(reconfiguredPerMille)
	if r.Chance(restoredPerMille) && !g.Porcupine {
		f := Fault{AtMillis: g.HealMillis/3 + int64(r.Below(int(g.HealMillis/2))), DurMillis: int64(r.LogBetween(20, 3000)), Kind: FaultRestore}
		g.Faults, g.HealMillis = append(g.Faults, f), max(g.HealMillis, f.AtMillis+f.DurMillis+10)
		SortByTime(g.Plan)
	}
}

// NodeAt returns the configuration of a machine's server for one of its starts, counted from 1.
func (p *Plan) NodeAt(machine, start int) Node {
	n := p.Node
	if n.Reconfigured && start > 1 {
		r := keyed.Key(p.Seed).Rand("reconfigured", uint64(machine), uint64(start))
		n.drawSizes(r)
		n.ReserveBytes = keyed.Pick(r, 0, 8<<10, 64<<10)
		n.drawMemory(r)
	}
	return n
}

// SegmentBytesMin is the smallest size of a log segment that is drawn for a server.
const SegmentBytesMin = 16 << 10

func (n *Node) drawSizes(r *keyed.Rand) {
	n.CheckpointBytes = keyed.Pick(r, 2<<10, 8<<10, 32<<10, 1<<20)
	n.BlockBytes = keyed.Pick(r, 4<<10, 16<<10, 256<<10)
	n.SegmentBytes = keyed.Pick(r, SegmentBytesMin, 64<<10, 256<<10)
	n.CacheBytes = keyed.Pick(r, 1, 8<<10, 1<<20)
}

// shortMemoryPerMille is the share of configurations with a small memory limit.
const shortMemoryPerMille = 400

func (n *Node) drawMemory(r *keyed.Rand) {
	n.MemoryBytes, n.LogBufferBytes = 0, 0
	if r.Chance(shortMemoryPerMille) {
		n.MemoryBytes, n.LogBufferBytes = keyed.Pick(r, 32<<20, 100<<20), keyed.Pick(r, 4<<10, 32<<10)
	}
}
