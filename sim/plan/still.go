package plan

import "weir/sim/internal/keyed"

// stills is the share of cluster plans, per mille, without faults. Random draws would rarely produce one, yet only they can check that
// every request is served, whichever server leads.
const stills = 60

// stillScratches is the minimum number of scratch streams in such a plan. Each is created through one server and used through another.
const stillScratches = 12

// still applies this scenario to a share of the plans. It comes last; its draws are its own, so that other plans are unaffected.
func (p *Plan) still() {
	if keyed.Key(p.Seed).Rand("still").Chance(stills) {
		p.Still()
	}
}

// Still removes all faults from the plan.
func (p *Plan) Still() {
	r := keyed.Key(p.Seed).Rand("what is still")
	p.Faults, p.Gone, p.Spares = nil, 0, 0
	c := &p.Cluster
	c.LossPerMille, c.LatePerMille, c.ResetPerMille = 0, 0, 0
	p.AnswerMillis = 0
	for i := range stillScratches {
		if len(p.Ops) < OpsMax {
			at := formedMillis + int64(r.Below(int(max(p.HealMillis, 1))))
			p.Ops = append(p.Ops, Op{AtMillis: at, Client: i % p.Clients, Kind: OpScratch, N: r.Between(1, 3)})
		}
	}
	p.inOrder()
}
