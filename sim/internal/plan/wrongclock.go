package plan

import (
	"math/bits"
	"slices"

	"weir/sim/internal/keyed"
)

// wrongClockPerMille is the share of cluster plans, per mille, whose only fault is one server's wrong clock.
const wrongClockPerMille = 50

// agedMillis is the max_age of the first stream then: long enough that no message is too old while the clients read.
const agedMillis = 60_000

// drawWrongClock applies this scenario to a share of the plans.
func (g *generator) drawWrongClock() {
	r := g.rand("fast clock")
	spoiled := slices.ContainsFunc(g.Faults, func(f Fault) bool { return f.Kind == FaultMemory || f.Damages() })
	if r.Chance(wrongClockPerMille) && !g.Porcupine && !spoiled && g.Gone == 0 && g.Spares == 0 && g.Cluster.Bare == 0 {
		g.makeWrongClock()
	}
}

// makeWrongClock makes the plan one in which the clock of one server steps by an hour, or is wrong from the beginning. That server leads the
// first stream then, and clients read what they have published. Of five servers another one may have a wrong clock too.
func (g *generator) makeWrongClock() {
	r := g.rand("which clock")
	node, at := r.Below(g.Nodes), g.HealMillis/3
	g.Faults = []Fault{{AtMillis: at, Kind: FaultClock, Nodes: 1 << node, N: int64(keyed.Pick(r, 3_600_000, 3_600_000, -3_600_000, 90_000))}}
	g.Cluster.DriftsPPM, g.Node.DriftPPM = nil, 0
	s := &g.Streams[0]
	s.MaxAgeMillis, s.MaxMsgs, s.MaxBytes, s.MaxMsgsPerSubject, s.Replicas = agedMillis, 0, 0, 0, 3
	if s.WindowMillis != 0 {
		s.WindowMillis = min(s.WindowMillis, agedMillis)
	}
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool {
		return o.Stream == 0 && (o.Kind == OpPurge || o.Kind == OpDelete || o.Kind == OpScale || o.Kind == OpPeerRemove || o.Rollup)
	})
	for i := range 3 {
		g.Ops = append(g.Ops, Op{AtMillis: at + int64(100+i*400), Client: 0, Kind: OpStepDown, N: node + 1})
	}
	if r.Chance(500) {
		g.wrongFromStart(r, node)
	}
	SortByTime(g.Plan)
}

// wrongFromStart replaces the clock step with an offset that exists before the server starts.
func (g *generator) wrongFromStart(r *keyed.Rand, node int) {
	g.Cluster.ClocksMillis = make([]int64, g.Nodes)
	g.Cluster.ClocksMillis[node] = g.Faults[0].N
	g.Faults = nil
	if g.Nodes >= 5 {
		g.Cluster.ClocksMillis[(node+1)%g.Nodes] = int64(keyed.Pick(r, 3_600_000, -90_000, 7_200_000))
	}
}

// WrongClocks reports whether the wall clock of a server steps, or is wrong from the start.
func (p *Plan) WrongClocks() bool {
	return len(p.Cluster.ClocksMillis) > 0 || slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind == FaultClock })
}

// ClocksAgree reports whether the majority of the servers has the right time at every moment, and every server can tell: few clocks
// are wrong, and nothing else happens to servers and the links between them.
func (p *Plan) ClocksAgree() bool {
	var ahead, behind uint64 // the servers whose clocks may be wrong in each direction
	note := func(nodes uint64, millis int64) {
		if millis < 0 {
			behind |= nodes
		} else {
			ahead |= nodes
		}
	}
	for i, offset := range p.Cluster.ClocksMillis {
		if offset != 0 {
			note(1<<i, offset)
		}
	}
	for i := range p.Faults {
		switch f := &p.Faults[i]; {
		case f.Kind == FaultClock && f.Leads == 0:
			note(f.Nodes, f.N)
		case f.Kind != FaultSlow && f.Kind != FaultReset:
			return false
		}
	}

	// A server takes the median of the clocks that it reaches. When routes break, two clocks that err in the same direction can move it.
	// That is a known limitation ("Wrong clocks" in docs/limitations.md).
	if p.Cluster.ResetPerMille > 0 && max(bits.OnesCount64(ahead), bits.OnesCount64(behind)) > 1 {
		return false
	}
	return p.Nodes > 2 && bits.OnesCount64(ahead|behind) <= (p.Nodes-1)/2 && !p.Drifts()
}
