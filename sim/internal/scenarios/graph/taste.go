package graph

import "weir/sim/internal/keyed"

// Graphs differ in what they favour and in what they leave out (swarm testing). If every owner did everything, rare actions would seldom
// meet, and what one change has broken would be deleted or mended by another before the verdict.

// taste returns a number below n that is the same throughout a run.
func (g *Graph) taste(n int, what string, ids ...uint64) int {
	return int(keyed.Key(g.spec.Config).Below(uint64(n), what, ids...))
}

// mirrorsPerMille is the share of the copies that are mirrors.
func (g *Graph) mirrorsPerMille() int { return []int{150, 450, 850}[g.taste(3, "mirrors")] }

// isCalm reports whether the owner leaves its stream as it has created it. In half of the graphs all do but one, most often the first, and
// so show what its changes do to the copies, and to the copies of these.
func (o *owner) isCalm() bool {
	g := o.graph
	restless := max(g.taste(2*len(g.owners), "restless")-len(g.owners), 0)
	if g.spec.Away > 0 {
		return o.isAway() || o.index == 1
	}
	return g.taste(2, "calm") == 0 && o.index != restless
}

// hasIdleSubject reports whether nothing is published to the owner's second subject. A change of its subjects then changes what filters
// may select, and not what they do select.
func (o *owner) hasIdleSubject() bool { return o.graph.taste(3, "idle subject", uint64(o.index)) > 0 }

// drawAction draws by weight. Each owner favours some actions and never makes some changes.
func (o *owner) drawAction(r *keyed.Rand) action {
	if o.graph.spec.Focus != "" && r.Chance(favouredPerMille) {
		return o.drawFavoured(r)
	}

	all, total := actions(), 0
	for i := range all {
		a := &all[i]
		switch taste := o.graph.taste(10, a.name, uint64(o.index)); {
		case a.name == "restore" && o.hasOutlivedOrigin() && taste >= 7:
			a.weight += 8
		case a.changes && (taste < 3 || o.isCalm()):
			a.weight = 0
		case taste >= 7:
			a.weight += 8
		}
		total += a.weight
	}
	at := r.Below(total)
	for _, a := range all {
		at -= a.weight
		if at < 0 {
			return a
		}
	}
	panic("graph: a draw below the sum of weights hits none")
}
