package plan

import (
	"math/bits"
	"slices"

	"weir/sim/internal/keyed"
)

// fastClocks is the share of cluster plans, per mille, whose only fault is one server's wrong clock.
const fastClocks = 50

// agedMillis is the max_age of the first stream then: long enough that no message is too old while the clients read.
const agedMillis = 60_000

// fastClock applies this scenario to a share of the plans. It has its own random key, so that other plans are unaffected.
func (p *Plan) fastClock() {
	r := keyed.Key(p.Seed).Rand("fast clock")
	spoiled := slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind == FaultMemory || f.Damages() })
	if r.Chance(fastClocks) && !p.Porcupine && !spoiled && p.Gone == 0 && p.Spares == 0 && p.Cluster.Bare == 0 {
		p.FastClock()
	}
}

// FastClock makes the plan one in which the clock of one server steps by an hour, or is wrong from the beginning. That server leads the
// first stream then, and clients read what they have published. Of five servers another one may have a wrong clock too.
func (p *Plan) FastClock() {
	r := keyed.Key(p.Seed).Rand("which clock")
	node, at := r.Below(p.Nodes), p.HealMillis/3
	p.Faults = []Fault{{AtMillis: at, Kind: FaultClock, Nodes: 1 << node, N: int64(keyed.Pick(r, 3_600_000, 3_600_000, -3_600_000, 90_000))}}
	p.Cluster.DriftsPPM, p.Node.DriftPPM = nil, 0
	s := &p.Streams[0]
	s.MaxAgeMillis, s.MaxMsgs, s.MaxBytes, s.MaxMsgsPerSubject, s.Replicas = agedMillis, 0, 0, 0, 3
	if s.WindowMillis != 0 {
		s.WindowMillis = min(s.WindowMillis, agedMillis)
	}
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool {
		return o.Stream == 0 && (o.Kind == OpPurge || o.Kind == OpDelete || o.Kind == OpScale || o.Kind == OpPeerRemove || o.Rollup)
	})
	for i := range 3 {
		p.Ops = append(p.Ops, Op{AtMillis: at + int64(100+i*400), Client: 0, Kind: OpStepDown, N: node + 1})
	}
	if r.Chance(500) {
		p.wrongFromStart(r, node)
	}
	p.inOrder()
}

// wrongFromStart replaces the clock step with an offset that exists before the server starts.
func (p *Plan) wrongFromStart(r *keyed.Rand, node int) {
	p.Cluster.ClocksMillis = make([]int64, p.Nodes)
	p.Cluster.ClocksMillis[node] = p.Faults[0].N
	p.Faults = nil
	if p.Nodes >= 5 {
		p.Cluster.ClocksMillis[(node+1)%p.Nodes] = int64(keyed.Pick(r, 3_600_000, -90_000, 7_200_000))
	}
}

// ClocksAgree reports whether the majority of the servers has the right time at every moment, and every server can tell: few clocks
// are wrong, and nothing else happens to servers and the links between them.
func (p *Plan) ClocksAgree() bool {
	nodes := uint64(0)
	for i, offset := range p.Cluster.ClocksMillis {
		if offset != 0 {
			nodes |= 1 << i
		}
	}
	for i := range p.Faults {
		switch f := &p.Faults[i]; {
		case f.Kind == FaultClock && f.Leads == 0:
			nodes |= f.Nodes
		case f.Kind != FaultSlow && f.Kind != FaultReset:
			return false
		}
	}
	return p.Nodes > 2 && bits.OnesCount64(nodes) <= (p.Nodes-1)/2 && !p.Drifts()
}
