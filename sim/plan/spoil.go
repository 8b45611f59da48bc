package plan

import "weir/sim/internal/keyed"

// spoils is the share of cluster plans, per mille, in which one server's in-memory catalog is corrupted. The majority must detect that, and
// the server must repair itself without a restart, whichever server leads.
const spoils = 100

// scratchesAfter is how many streams are created and deleted after the faults end, to trigger a digest comparison.
const (
	scratchesAfter = 8
	spoilGapMillis = 100
)

// spoil adds this fault to a cluster plan that ends with at least three catalog replicas. It has its own random key, so that other plans
// are unaffected.
func (p *Plan) spoil() {
	r := keyed.Key(p.Seed).Rand("spoil")
	left := p.Founders()
	for gone := p.Gone; gone != 0; gone &= gone - 1 {
		left--
	}
	if !r.Chance(spoils) || p.Porcupine || left < 3 {
		return
	}
	f := Fault{AtMillis: p.HealMillis/4 + int64(r.Below(int(p.HealMillis))), Kind: FaultMemory, Nodes: 1 << r.Below(p.Nodes)}
	if r.Chance(400) {
		f.Nodes, f.Leads = 0, 1 // the catalog leader
	}
	p.Faults = append(p.Faults, f)
	p.HealMillis = max(p.HealMillis, f.AtMillis+10)
	client := r.Below(p.Clients)
	for i := range scratchesAfter {
		if len(p.Ops) < OpsMax {
			p.Ops = append(p.Ops, Op{AtMillis: p.HealMillis + int64(i*spoilGapMillis), Client: client, Kind: OpScratch, N: r.Between(0, 3)})
		}
	}
	p.inOrder()
}
