package scenario

import "weir/sim/internal/plan"

// These rows have no clients. They replace the faults of a plan, by methods that other programs may call too.

// GrowthRow is a single server with streams that becomes a cluster, and possibly a single server again.
var GrowthRow = Row{
	Name: "growth", PerMille: 40, Key: "grown", AnyPlant: true,
	Excludes: []Condition{SingleServer, serverWithoutJetStream},
	In:       Growth,
	Draw:     func(d *Draw) { d.Plan.Grown() },
}

// BlackoutRow is servers that sync at an interval and lose power together.
var BlackoutRow = Row{
	Name: "blackout", PerMille: 40, Key: "beyond", AnyPlant: true,
	Excludes: []Condition{SingleServer, serverWithoutJetStream, Growth},
	In:       Blackout,
	Draw:     func(d *Draw) { d.Plan.Blackout() },
}

// LazySyncRow is servers that sync at an interval and lose power one at a time.
var LazySyncRow = Row{
	Name: "lazy-sync", PerMille: 50, Key: "sync interval", AnyPlant: true,
	Excludes: []Condition{SingleServer, Growth, Blackout},
	In:       func(p *plan.Plan) bool { return p.Cluster.LazyMillis > 0 && !Blackout(p) },
	Draw:     func(d *Draw) { d.Plan.Lazy() },
}

func serverWithoutJetStream(p *plan.Plan) bool { return p.Cluster.Bare > 0 }
