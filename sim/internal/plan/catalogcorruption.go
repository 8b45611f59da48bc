package plan

// catalogCorruptionPerMille is the share of cluster plans, per mille, in which one server's in-memory catalog is corrupted. The majority
// must detect that, and the server must repair itself without a restart, whichever server leads.
const catalogCorruptionPerMille = 100

// scratchesAfter is how many streams are created and deleted after the faults end, to trigger a digest comparison.
const (
	scratchesAfter = 8
	spoilGapMillis = 100
)

// drawCatalogCorruption adds this fault to a cluster plan that ends with enough catalog replicas to outvote one.
func (g *generator) drawCatalogCorruption() {
	r := g.rand("spoil")
	left := g.Founders()
	for gone := g.Gone; gone != 0; gone &= gone - 1 {
		left--
	}
	outvoted := left-1 > g.Founders()/2 // a server that is gone still counts as a voter
	if !r.Chance(catalogCorruptionPerMille) || g.Porcupine || !outvoted {
		return
	}
	f := Fault{AtMillis: g.HealMillis/4 + int64(r.Below(int(g.HealMillis))), Kind: FaultMemory, Nodes: 1 << r.Below(g.Nodes)}
	if r.Chance(400) {
		f.Nodes, f.Leads = 0, 1 // the catalog leader
	}
	g.Faults = append(g.Faults, f)
	g.HealMillis = max(g.HealMillis, f.AtMillis+10)
	client := r.Below(g.Clients)
	for i := range scratchesAfter {
		if len(g.Ops) < OpsMax {
			g.Ops = append(g.Ops, Op{AtMillis: g.HealMillis + int64(i*spoilGapMillis), Client: client, Kind: OpScratch, N: r.Between(0, 3)})
		}
	}
	SortByTime(g.Plan)
}
