package features

import (
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// These rows have no clients. They replace the faults of a plan, by methods that other programs may call too.

// GrowthRow is a single server with streams that becomes a cluster, and possibly a single server again.
var GrowthRow = scenario.Row{
	Name: "growth", PerMille: 40, Key: "grown", AnyPlant: true,
	Excludes: []scenario.Condition{scenario.SingleServer, serverWithoutJetStream},
	In:       scenario.Growth,
	Draw:     func(d *scenario.Draw) { d.Plan.Grown() },
}

// BlackoutRow is servers that sync at an interval and lose power together.
var BlackoutRow = scenario.Row{
	Name: "blackout", PerMille: 40, Key: "beyond", AnyPlant: true,
	Excludes: []scenario.Condition{scenario.SingleServer, serverWithoutJetStream, scenario.Growth},
	In:       scenario.Blackout,
	Draw:     func(d *scenario.Draw) { d.Plan.Blackout() },
}

// LazySyncRow is servers that sync at an interval and lose power one at a time.
var LazySyncRow = scenario.Row{
	Name: "lazy-sync", PerMille: 50, Key: "sync interval", AnyPlant: true,
	Excludes: []scenario.Condition{scenario.SingleServer, scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Cluster.LazyMillis > 0 && !scenario.Blackout(p) },
	Draw:     func(d *scenario.Draw) { d.Plan.Lazy() },
}

func serverWithoutJetStream(p *plan.Plan) bool { return p.Cluster.Bare > 0 }
