package plan

import (
	"cmp"
	"math/bits"
	"slices"

	"weir/sim/internal/keyed"
)

// Some cluster plans have occasions: leader changes observed by a dedicated set of clients, one reader and one writer per server. Ordinary
// clients would miss the short window in which a leader may answer wrongly, because they are waiting for lost requests to time out.

// occasionsOf is how many of 1000 plans have occasions.
const occasionsOf = 400

// formedMillis is roughly the time, excluding elections, until the cluster has formed and its streams have leaders. Earlier occasions would
// observe nothing.
const formedMillis = 1_500

// occasion is a time and a group to look at closely.
type occasion struct {
	at     int64 // milliseconds
	stream int
	key    int
	base   int   // the first client of the set
	term   int64 // the election timeout
}

// occasions adds occasions to a cluster plan. It has its own random key, so that other plans are unaffected.
func (p *Plan) occasions() {
	r := keyed.Key(p.Seed).Rand("occasions")
	if !r.Chance(occasionsOf) || p.Porcupine || p.Clients+2*p.Nodes > ClientsMax {
		return
	}
	o := occasion{base: p.Clients, term: p.Cluster.TickMillis * int64(p.Cluster.ElectionTicks)}
	p.Clients += 2 * p.Nodes
	leases := r.Chance(400)
	if leases && !p.Cluster.ReadLease {
		p.Cluster.ReadLease = true // leases assume that clocks differ by less than a tenth
		for i := range p.Cluster.DriftsPPM {
			p.Cluster.DriftsPPM[i] /= 4
		}
	}
	o.at = 3*o.term + formedMillis
	for range r.Between(1, 3) {
		o.at += int64(r.Below(int(max(p.HealMillis/3, 1))))
		o.stream = r.Below(len(p.Streams))
		o.key = r.Below(p.Streams[o.stream].Keys)
		p.Streams[o.stream].Replicas = max(p.Streams[o.stream].Replicas, 3)
		var end int64
		if r.Chance(600) {
			end = p.strand(r, &o, leases && r.Chance(700))
		} else {
			end = p.succeed(r, &o)
		}
		p.HealMillis = max(p.HealMillis, end+10)
		o.at = end
	}
	p.inOrder()
}

func (p *Plan) inOrder() {
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	slices.SortStableFunc(p.Ops, func(a, b Op) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
}

// decays is the share of plans, per mille, in which message blocks are corrupted on a server that then becomes leader.
const decays = 120

// decay corrupts message blocks on one server before they are read there, with the messages not cached in memory. victims chooses the
// server.
func (p *Plan) decay() bool {
	r := keyed.Key(p.Seed).Rand("decay")
	if !r.Chance(decays) || p.Porcupine {
		return false
	}
	p.Node.CacheBytes = 1
	p.Node.CheckpointBytes = min(p.Node.CheckpointBytes, 8<<10)
	for range r.Between(2, 4) {
		p.Faults = append(p.Faults, Fault{
			AtMillis: p.HealMillis/2 + int64(r.Below(int(p.HealMillis/2))), Kind: FaultRot, Disk: "blocks",
			DurMillis: int64(r.LogBetween(1, 300)), N: int64(r.Uint64() >> 1),
		})
	}
	p.HealMillis += 500
	p.inOrder()
	return true
}

// leadDecayed moves stream leadership to the server with damaged blocks and then reads from it.
func (p *Plan) leadDecayed() {
	victim, at := 0, p.HealMillis-400
	for i := range p.Faults {
		if f := &p.Faults[i]; f.Kind == FaultRot {
			victim = bits.TrailingZeros64(f.Nodes)
		}
	}
	for i := range p.Streams {
		p.Ops = append(p.Ops, Op{AtMillis: at, Client: i % p.Clients, Kind: OpStepDown, Stream: i, N: victim + 1})
	}
	p.inOrder()
}

// pauseMillisMax is less than clients wait for an answer.
const pauseMillisMax = 3_500

// strand partitions and pauses a leader until the others have elected a new one. On resuming, it briefly believes that it still leads. back
// steps its wall clock back by the time that it missed.
func (p *Plan) strand(r *keyed.Rand, o *occasion, back bool) (end int64) {
	leads := uint64(firstGroup + o.stream)
	still := min(o.term*int64(r.Between(3, 6)), pauseMillisMax)
	after := 2 * o.term
	p.Faults = append(p.Faults,
		Fault{AtMillis: o.at, Kind: FaultPause, DurMillis: still, Leads: leads},
		Fault{AtMillis: o.at, Kind: FaultPartition, DurMillis: still + after, Leads: leads, Hold: r.Chance(500)})
	if back {
		p.Faults = append(p.Faults, Fault{AtMillis: o.at, Kind: FaultClock, N: -still - int64(r.Below(2000)), Leads: leads})
	}
	writes := o.term * 5 / 2
	for i := range p.Nodes {
		p.look(o, 2*i, OpPub, span{o.at + min(writes, still*3/4), o.at + still + after, max(o.term/3, 5)})
		p.look(o, 2*i+1, OpGet, span{o.at - o.term/2, o.at, max(o.term/8, 3)})
		p.look(o, 2*i+1, OpGet, span{o.at + still - 1, o.at + still + after, max(o.term/8, 3)})
	}
	return o.at + still + after
}

// succeed kills a leader that has just acknowledged writes while the other disks are slow, so that its successor does not know the latest
// commit index.
func (p *Plan) succeed(r *keyed.Rand, o *occasion) (end int64) {
	end = o.at + 3*o.term
	p.Faults = append(p.Faults,
		Fault{AtMillis: o.at, Kind: FaultSlow, DurMillis: end - o.at, Nodes: 1<<p.Nodes - 1, N: int64(r.Between(5, 50))},
		Fault{AtMillis: o.at, Kind: FaultCrash, DurMillis: end - o.at, Disk: "keep-all", Leads: uint64(firstGroup + o.stream)})
	for i := range p.Nodes {
		p.look(o, 2*i, OpPub, span{o.at - o.term, o.at, max(o.term/20, 3)})
		p.look(o, 2*i+1, OpGet, span{o.at + o.term/2, end, max(o.term/20, 5)})
	}
	return end
}

// span is a time in milliseconds, and the distance between two operations in it.
type span struct{ from, to, step int64 }

// looksMax bounds the operations that one client executes at an occasion.
const looksMax = 40

// look lets a client of the set repeat an operation.
func (p *Plan) look(o *occasion, client int, kind string, s span) {
	at := max(s.from, 0)
	for n := 0; at < s.to && n < looksMax && len(p.Ops) < OpsMax; n++ {
		op := Op{AtMillis: at, Client: o.base + client, Kind: kind, Stream: o.stream, Key: o.key}
		if kind == OpPub {
			op.N = 10
		}
		p.Ops = append(p.Ops, op)
		at += s.step
	}
}
