package graph

import (
	"cmp"
	"slices"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// Row is the graph as a scenario.
var Row = scenario.Row{
	Name: "graph", PerMille: 450, Profile: "graph",
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Graph != nil },
	Draw:     draw,
	Start:    start,
}

// scaledGraphPerMille is the share of the graphs that get the lowest thresholds. Their streams are too small to cross others often.
const scaledGraphPerMille = 300

func draw(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	graph := &plan.Graph{
		Streams: r.Between(3, 4), Replicas: 1, Via: keyed.Pick(r, "", "", plan.ViaAccount, plan.ViaDomain), Config: r.Uint64() >> 32,
	}
	graph.Via = cmp.Or(p.Via(), graph.Via) // the servers have one way to an origin
	if plan.DestroysData(p) {
		graph.Replicas = p.SafeReplicas()
	}
	for range graph.Streams * r.Between(10, 24) {
		graph.Steps = append(graph.Steps, r.Uint64()>>32)
	}
	graph.EveryMillis = p.HealMillis / int64(len(graph.Steps))
	p.Graph = graph
	if p.Plant == "" && r.Chance(scaledGraphPerMille) {
		p.Node.Scale = plan.ScaleHighest
	}
	drawAway(p)
	if graph.Away == 0 {
		graph.Focus = keyed.Pick(r, plan.FocusRestores, plan.FocusRestores, plan.FocusRestores, plan.FocusUpdates, plan.FocusUpdates,
			plan.FocusRecreations, plan.FocusRecreations, "")
	}
	if graph.Focus == plan.FocusRestores { // external copies recognize a restored origin in a way of their own
		graph.Via = cmp.Or(graph.Via, plan.ViaDomain)
	}
}

// awayPerMille is the share of the suitable graphs in which a server is away.
const awayPerMille = 700

// drawAway keeps the server of an origin away until the others have dropped the log of the catalog, so that it learns from a snapshot what
// has become of the copies. Independent draws rarely do that.
func drawAway(p *plan.Plan) {
	r := keyed.Key(p.Seed).Rand("graph away")
	isolatesOneFault := len(p.Faults) < 2 || !plan.ToleratesRestarts(p)
	if p.Nodes < 3 || p.Graph.Replicas > 1 || p.Graph.Via == plan.ViaAccount || p.Cluster.Bare > 0 || isolatesOneFault || !r.Chance(awayPerMille) {
		return
	}
	node, at := r.Below(p.Nodes), p.HealMillis/4
	p.Graph.Away = node + 1
	p.Graph.AwayMillis = at + 3*p.ElectionMillis() // the others have a leader of the catalog by then
	p.Node.CheckpointBytes = 2 << 10
	p.Cluster.LogTailBytes = 1 << 10
	// A client whose request got no answer makes no further change until all faults have ended.
	p.Faults = slices.DeleteFunc(p.Faults, func(f plan.Fault) bool { return f.AtMillis < p.HealMillis/2 })
	p.Faults = append(p.Faults, plan.Fault{AtMillis: at, DurMillis: p.HealMillis / 2, Kind: plan.FaultPartition, Nodes: 1 << node})
}

func start(e *scenario.Env) scenario.Running {
	p := e.Plan
	env := Env{Connect: e.Connect, LastRestart: e.World.LastRestart}
	if p.Nodes > 1 && p.Graph.Replicas == 1 {
		for node := range p.Nodes {
			if node+1 != p.Cluster.Bare {
				env.Tags = append(env.Tags, world.Name(node))
			}
		}
	}
	return scenario.Running{Done: Start(env, p).Done}
}
