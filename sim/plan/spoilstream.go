package plan

import (
	"slices"

	"weir/sim/keyed"
)

// spoiledStreams is how many of 1000 plans of clusters have a server whose memory fails in the state of a stream. The two others
// have to tell it, whoever leads, and another replica has to take its place.
const spoiledStreams = 80

// firstStreamGroup is the Raft group of the stream that is created first.
const firstStreamGroup = 16

// spoiledDigestEvery is how often such a cluster compares states; publishesAfter messages follow once all is well, so that it does.
const (
	spoiledDigestEvery = 8
	publishesAfter     = 3 * spoiledDigestEvery
)

// spoilStream adds that to a plan whose streams have three replicas all the time, and in which nothing else takes one. The draws are
// their own, so that other plans are unaffected.
func (p *Plan) spoilStream() {
	r := keyed.Key(p.Seed).Rand("spoil stream")
	takes := slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return f.Damages() || f.Kind == FaultMemory || f.Kind == FaultLeave || f.Kind == FaultBlind
	})
	shrinks := slices.ContainsFunc(p.Ops, func(o Op) bool { return o.Kind == OpScale && o.N < 3 }) ||
		slices.ContainsFunc(p.Streams, func(s Stream) bool { return s.Replicas < 3 })
	if !r.Chance(spoiledStreams) || p.Porcupine || takes || shrinks || p.Gone != 0 {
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
