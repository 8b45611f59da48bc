package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// spoiledStreams is the share of suitable plans, per mille, in which one server's in-memory stream state is corrupted. The other two must
// detect that, whichever server leads, and the replica must be replaced. Few plans are suitable, so this is about one cluster plan in twenty.
// Plans that keep to tuned profiles or are made for a planted fault look for something else, and have the smaller share.
const (
	spoiledStreams        = 450
	spoiledStreamsFocused = 80
)

// firstStreamGroup is the Raft group of the stream that is created first.
const firstStreamGroup = 16

// spoiledDigestEvery is the digest interval of such a cluster. publishesAfter messages are published after the faults end, to trigger a
// comparison.
const (
	spoiledDigestEvery = 8
	publishesAfter     = 3 * spoiledDigestEvery
)

// spoilStream adds this fault to a plan whose streams always have three replicas and lose none to other faults. It has its own random key,
// so that other plans are unaffected.
func (p *Plan) spoilStream(options Options) {
	r := keyed.Key(p.Seed).Rand("spoil stream")
	takes := slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return f.Damages() || f.Kind == FaultMemory || f.Kind == FaultLeave || f.Kind == FaultBlind
	})
	shrinks := slices.ContainsFunc(p.Ops, func(o Op) bool { return o.Kind == OpScale && o.N < 3 }) ||
		slices.ContainsFunc(p.Streams, func(s Stream) bool { return s.Replicas < 3 })
	share := spoiledStreams
	if !options.Swarm || options.Plant != "" || options.Profile != "" {
		share = spoiledStreamsFocused
	}
	if !r.Chance(share) || p.Porcupine || takes || shrinks || p.Gone != 0 {
		return
	}
	p.SpoilStream()
}

// SpoilStream adds such a fault to a plan, on the leader as often as not.
func (p *Plan) SpoilStream() {
	r := keyed.Key(p.Seed).Rand("spoiled stream")
	f := Fault{AtMillis: p.HealMillis/4 + int64(r.Below(int(p.HealMillis))), Kind: FaultMemory, On: "stream", N: firstStreamGroup}
	if r.Chance(500) {
		f.Leads = firstStreamGroup
	} else {
		f.Nodes = 1 << r.Below(p.Nodes)
	}
	p.Cluster.DigestEvery = spoiledDigestEvery
	p.Faults = append(p.Faults, f)
	p.HealMillis = max(p.HealMillis, f.AtMillis+10)
	for i := range publishesAfter {
		if len(p.Ops) < OpsMax {
			p.Ops = append(p.Ops, Op{AtMillis: p.HealMillis + int64(i*spoilGapMillis), Client: i % p.Clients, Kind: OpPub, N: 10})
		}
	}
	p.inOrder()
}
