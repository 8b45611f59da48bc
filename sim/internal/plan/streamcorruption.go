package plan

import "slices"

// streamCorruptionPerMille is the share of suitable plans, per mille, in which one server's in-memory stream state is corrupted. The other
// two must detect that, whichever server leads, and the replica must be replaced. Few plans are suitable, so this is about one cluster
// plan in twenty. Plans that keep to tuned profiles or are made for a planted fault look for something else, and have the smaller share.
const (
	streamCorruptionPerMille  = 450
	focusedCorruptionPerMille = 80
)

// spoiledDigestEvery is the digest interval of such a cluster. publishesAfter messages are published after the faults end, to trigger a
// comparison.
const (
	spoiledDigestEvery = 8
	publishesAfter     = 3 * spoiledDigestEvery
)

// drawStreamCorruption adds this fault to a plan whose streams always have three replicas and lose none to other faults.
func (g *generator) drawStreamCorruption() {
	r := g.rand("spoil stream")
	takes := slices.ContainsFunc(g.Faults, func(f Fault) bool {
		return f.Damages() || f.Kind == FaultMemory || f.Kind == FaultLeave || f.Kind == FaultBlind
	})
	shrinks := slices.ContainsFunc(g.Ops, func(o Op) bool { return o.Kind == OpScale && o.N < 3 }) ||
		slices.ContainsFunc(g.Streams, func(s Stream) bool { return s.Replicas < 3 })
	share := streamCorruptionPerMille
	if !g.options.Swarm || g.options.Plant != "" || g.options.Profile != "" {
		share = focusedCorruptionPerMille
	}
	if !r.Chance(share) || g.Porcupine || takes || shrinks || g.Gone != 0 {
		return
	}
	g.corruptStream()
}

// corruptStream adds such a fault to a plan, on the leader as often as not.
func (g *generator) corruptStream() {
	r := g.rand("spoiled stream")
	f := Fault{AtMillis: g.HealMillis/4 + int64(r.Below(int(g.HealMillis))), Kind: FaultMemory, On: "stream", N: firstGroup}
	if r.Chance(500) {
		f.Leads = firstGroup
	} else {
		f.Nodes = 1 << r.Below(g.Nodes)
	}
	g.Cluster.DigestEvery = spoiledDigestEvery
	g.Faults = append(g.Faults, f)
	g.HealMillis = max(g.HealMillis, f.AtMillis+10)
	for i := range publishesAfter {
		if len(g.Ops) < OpsMax {
			g.Ops = append(g.Ops, Op{AtMillis: g.HealMillis + int64(i*spoilGapMillis), Client: i % g.Clients, Kind: OpPub, N: 10})
		}
	}
	SortByTime(g.Plan)
}
