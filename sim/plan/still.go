package plan

import "weir/sim/keyed"

// stills is how many of 1000 plans of clusters have nothing go wrong at all. Left to chance there would hardly be one, and some promises
// can be judged in such plans only: every request is served, whoever leads.
const stills = 60

// stillScratches is how many streams come and go in such a plan at least, each used through another server than it was created through.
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
