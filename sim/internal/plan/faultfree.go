package plan

// faultFreePerMille is the share of cluster plans, per mille, without faults. Random draws would rarely produce one, yet only they can
// check that every request is served, whichever server leads.
const faultFreePerMille = 60

// faultFreeScratches is the minimum number of scratch streams in such a plan. Each is created through one server and used through another.
const faultFreeScratches = 12

// drawFaultFree applies this scenario to a share of the plans. It comes last; its draws are its own, so that other plans are unaffected.
func (g *generator) drawFaultFree() {
	if g.draws(g.rand("still"), familyFaultFree, faultFreePerMille) {
		g.makeFaultFree()
	}
}

// makeFaultFree removes all faults from the plan.
func (g *generator) makeFaultFree() {
	r := g.rand("what is still")
	g.Faults, g.Gone, g.Spares = nil, 0, 0
	c := &g.Cluster
	c.LossPerMille, c.LatePerMille, c.ResetPerMille = 0, 0, 0
	g.AnswerMillis = 0
	for i := range faultFreeScratches {
		if len(g.Ops) < OpsMax {
			at := formedMillis + int64(r.Below(int(max(g.HealMillis, 1))))
			g.Ops = append(g.Ops, Op{AtMillis: at, Client: i % g.Clients, Kind: OpScratch, N: r.Between(1, 3)})
		}
	}
	SortByTime(g.Plan)
}
