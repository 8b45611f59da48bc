package plan

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// Some cluster plans have leader changes that are observed by a dedicated set of clients, one reader and one writer per server. Ordinary
// clients would miss the short window in which a leader may answer wrongly, because they are waiting for lost requests to time out.

// leaderChangesPerMille is how many of 1000 plans have them.
const leaderChangesPerMille = 400

// formedMillis is roughly the time, excluding elections, until the cluster has formed and its streams have leaders. Earlier leader changes
// would observe nothing.
const formedMillis = 1_500

// leaderChange is a time and a group at which the clients look closely.
type leaderChange struct {
	at     int64 // milliseconds
	stream int
	key    int
	base   int   // the first client of the set
	term   int64 // the election timeout
}

// drawLeaderChanges adds observed leader changes to a cluster plan.
func (g *generator) drawLeaderChanges() {
	r := g.rand("occasions")
	if !g.draws(r, familyLeaderChanges, leaderChangesPerMille) || g.Porcupine || g.Clients+2*g.Nodes > ClientsMax {
		return
	}
	o := leaderChange{base: g.Clients, term: g.Cluster.TickMillis * int64(g.Cluster.ElectionTicks)}
	g.Clients += 2 * g.Nodes
	leases := r.Chance(400)
	if leases {
		g.useLeases()
	}
	o.at = 3*o.term + formedMillis
	for range r.Between(1, 3) {
		o.at += int64(r.Below(int(max(g.HealMillis/3, 1))))
		o.stream = r.Below(len(g.Streams))
		o.key = r.Below(g.Streams[o.stream].Keys)
		g.Streams[o.stream].Replicas = max(g.Streams[o.stream].Replicas, 3)
		var end int64
		if r.Chance(600) {
			end = g.strandLeader(r, &o, leases && r.Chance(700))
		} else {
			end = g.killLeader(r, &o)
		}
		g.HealMillis = max(g.HealMillis, end+10)
		o.at = end
	}
	SortByTime(g.Plan)
}

// useLeases lets leaders read by leases, which assume that clocks differ by less than a tenth.
func (g *generator) useLeases() {
	if g.Cluster.ReadLease {
		return
	}
	g.Cluster.ReadLease = true
	for i := range g.Cluster.DriftsPPM {
		g.Cluster.DriftsPPM[i] /= 4
	}
}

// pauseMillisMax is less than clients wait for an answer.
const pauseMillisMax = 3_500

// strandLeader partitions and pauses a leader until the others have elected a new one. On resuming, it briefly believes that it still
// leads. back steps its wall clock back by the time that it missed. Otherwise a leader with a lease is suspended with its machine, so
// that in either case only one of its clocks shows that the lease has ended.
func (g *generator) strandLeader(r *keyed.Rand, o *leaderChange, back bool) (end int64) {
	leads := uint64(firstGroup + o.stream)
	still := min(o.term*int64(r.Between(3, 6)), pauseMillisMax)
	after := 2 * o.term
	pause := Fault{AtMillis: o.at, Kind: FaultPause, DurMillis: still, Leads: leads}
	if g.Cluster.ReadLease && !back {
		pause.On = WholeMachine
	}
	g.Faults = append(g.Faults, pause, Fault{AtMillis: o.at, Kind: FaultPartition, DurMillis: still + after, Leads: leads, Hold: r.Chance(500)})
	if back {
		g.Faults = append(g.Faults, Fault{AtMillis: o.at, Kind: FaultClock, N: -still - int64(r.Below(2000)), Leads: leads})
	}
	writes := o.term * 5 / 2
	for i := range g.Nodes {
		g.repeatOp(o, 2*i, OpPub, span{o.at + min(writes, still*3/4), o.at + still + after, max(o.term/3, 5)})
		g.repeatOp(o, 2*i+1, OpGet, span{o.at - o.term/2, o.at, max(o.term/8, 3)})
		g.repeatOp(o, 2*i+1, OpGet, span{o.at + still - 1, o.at + still + after, max(o.term/8, 3)})
	}
	end = o.at + still + after
	g.repeatAtEveryLeader(o, o.at+min(writes, still*3/4)-1, end+o.term)
	return end + 2*o.term
}

// repeatAtEveryLeader has each writer publish with an id while a leader is stranded. Later each server leads in turn and is sent these
// ids again, so that the stranded one shows what it has kept of its failed proposals.
func (g *generator) repeatAtEveryLeader(o *leaderChange, first, again int64) {
	if len(g.Ops)+g.Nodes*(g.Nodes+2) > OpsMax {
		return
	}
	publish := func(at int64, client, writer int) Op {
		return Op{AtMillis: at, Client: client, Kind: OpPub, Stream: o.stream, Key: o.key, N: 10, ID: fmt.Sprintf("s%d-%d", o.at, writer)}
	}
	for i := range g.Nodes {
		g.Ops = append(g.Ops, publish(first, o.base+2*i, i), Op{AtMillis: again, Client: o.base, Kind: OpStepDown, Stream: o.stream, N: i + 1})
		for writer := range g.Nodes {
			g.Ops = append(g.Ops, publish(again, o.base, writer))
		}
	}
}

// killLeader kills a leader that has just acknowledged writes while the other disks are slow, so that its successor does not know the latest
// commit index.
func (g *generator) killLeader(r *keyed.Rand, o *leaderChange) (end int64) {
	end = o.at + 3*o.term
	g.Faults = append(g.Faults,
		Fault{AtMillis: o.at, Kind: FaultSlow, DurMillis: end - o.at, Nodes: 1<<g.Nodes - 1, N: int64(r.Between(5, 50))},
		Fault{AtMillis: o.at, Kind: FaultCrash, DurMillis: end - o.at, Disk: "keep-all", Leads: uint64(firstGroup + o.stream)})
	for i := range g.Nodes {
		g.repeatOp(o, 2*i, OpPub, span{o.at - o.term, o.at, max(o.term/20, 3)})
		g.repeatOp(o, 2*i+1, OpGet, span{o.at + o.term/2, end, max(o.term/20, 5)})
	}
	return end
}

// span is a time in milliseconds, and the distance between two operations in it.
type span struct{ from, to, step int64 }

// repeatsMax bounds the operations that one client executes at a leader change.
const repeatsMax = 40

// repeatOp lets a client of the set repeat an operation.
func (g *generator) repeatOp(o *leaderChange, client int, kind string, s span) {
	at := max(s.from, 0)
	for n := 0; at < s.to && n < repeatsMax && len(g.Ops) < OpsMax; n++ {
		op := Op{AtMillis: at, Client: o.base + client, Kind: kind, Stream: o.stream, Key: o.key}
		if kind == OpPub {
			op.N = 10
		}
		g.Ops = append(g.Ops, op)
		at += s.step
	}
}
