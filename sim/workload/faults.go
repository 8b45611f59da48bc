package workload

import (
	"cmp"

	"weir/sim/internal/excuse"
	"weir/sim/internal/invariant"
	"weir/spec/ident"
)

// A fault excuses a request only if it has touched something that the request needed. While a Raft group keeps its leader, a request to the
// group needs its own connection and server, the leader, any one majority, and the routes between these. So a fault of any other server is no
// excuse, and neither is a mild fault, such as an occasional lost packet. An election, and a request that creates or moves replicas, can
// need any server. A mild fault can cause or prolong an election, so it counts for those requests.

// electionsToRecover is for how many election timeouts after a fault a group may still be changing its leader or its members. It equals
// the bound of the invariant about elections.
const electionsToRecover = 8

// recoveryMin is the least time that a group gets for that, because servers repeat some of their work at fixed intervals.
const recoveryMin = 5 * second

// probe returns a fault of some kinds that has touched a set of servers, or the routes between them, at or after a time.
type probe func(servers uint64, since int64) excuse.Name

// faultOf returns a fault that excuses a request, or "". It is called when the request ends.
func (l *Workload) faultOf(k *call) excuse.Name {
	return l.findFault(k, l.world.Obstacle, l.world.Impairment)
}

// touched reports whether any fault, however mild, has touched what a request needed, or had just ended. The request may then have taken
// longer than usual.
func (l *Workload) touched(k *call) bool {
	recently := func(servers uint64, since int64) excuse.Name {
		if l.world.Machines() > 1 {
			since = min(since, k.at-l.settleTime())
		}
		return l.world.Disturbance(servers, since)
	}
	return l.findFault(k, recently, recently) != ""
}

// findFault asks steady about the groups that have kept their leader, and electing about the others.
func (l *Workload) findFault(k *call, steady, electing probe) excuse.Name {
	n, w := k.needs, l.world
	if cause := n.link.Disturbance(k.at); cause != "" {
		return cause
	}

	if w.Machines() == 1 {
		cause := steady(1, k.at)
		if cause == "" && w.Rotten() && w.Damaged(func(stream string) bool { return l.concerns(k, stream) }) {
			return excuse.CorruptData
		}
		return cause
	}

	anywhere := l.faultOfAnyServer(k, electing)
	switch {
	case anywhere == "" || n.catalogLags:
		return anywhere
	case n.group != 0 && n.kind != kindOfCluster:
	case l.stayedWhole(k):
		since := k.at - l.handshakeTime()
		return electing(w.ServersSince(since), since)
	default:
		return anywhere
	}

	cause, kept := l.faultOfGroup(k, n.group, n.ofStream, steady)
	if kept && cause == "" && n.asksCatalog() {
		cause, kept = l.faultOfGroup(k, invariant.CatalogGroup, n.ofCatalog, steady)
	}
	if !kept {
		return anywhere
	}
	return cause
}

// concerns reports whether a request may depend on the files of a stream.
func (l *Workload) concerns(k *call, stream string) bool {
	s := k.streamIn(l.world.Invariants.NewestCatalog())
	return s == nil || s.Name == stream || k.needs.kind == kindOfCluster
}

// handshakeTime is how long a fault still counts after its servers and routes are back, if the groups of a request have their leaders and
// majorities by then. The servers exchange their subscriptions and announce their leaders, which takes a few round trips.
func (l *Workload) handshakeTime() int64 {
	c := &l.plan.Cluster
	return second/10 + 10*(c.LatencyMinMicros+c.LatencyMeanMicros)*1000
}

// settleTime is how long it may take after a fault or an election until all servers have noticed, and all replicas have caught up.
func (l *Workload) settleTime() int64 { return second/4 + l.plan.ElectionMillis()*1_000_000 }

// noteWhole records whether a group has recovered from all faults, given its present service. It returns when that was last so, or 0.
func (l *Workload) noteWhole(group ident.Group, s invariant.Service) int64 {
	now := l.world.Now()
	if s.Leader >= 0 && s.Complete && !s.Changing && s.ElectedAt < now-l.settleTime() {
		l.wholeAt[group] = now
	}
	return l.wholeAt[group]
}

// stayedWhole reports whether the catalog, and the stream of a request if there was one, had all their replicas up to date when the request
// was sent, and have kept their leaders since.
func (l *Workload) stayedWhole(k *call) bool {
	n, checker := k.needs, l.world.Invariants
	if !n.ofCatalog.Complete || !l.keptLeader(invariant.CatalogGroup, n.ofCatalog) {
		return false
	}
	if !n.hadStream {
		return !n.lacksServer // see noteDeletion
	}
	deleted := checker.NewestCatalog().ByGroup(n.group) == nil
	return n.ofStream.Complete && !n.lacksServer && (deleted || l.keptLeader(n.group, n.ofStream))
}

// faultOfAnyServer returns a fault of any server or route, during a request or so recently that its groups had not recovered from it.
func (l *Workload) faultOfAnyServer(k *call, faults probe) excuse.Name {
	w := l.world
	if s := k.streamIn(w.Invariants.NewestCatalog()); k.needs.lacksServer || s != nil && w.Invariants.LacksServer(s) {
		return excuse.ServerDown
	}
	recoveryMax := max(recoveryMin, electionsToRecover*l.plan.ElectionMillis()*1_000_000)
	since := k.at - recoveryMax
	if !k.needs.catalogLags {
		since = max(since, k.needs.wholeAt-l.settleTime())
	}
	return faults(w.ServersSince(since), since)
}

// faultOfGroup returns a fault that has touched what a request needed of a Raft group, whose service was as before when it was sent. kept
// is false if the group has not kept one leader and one majority, so that the request may have needed any server.
func (l *Workload) faultOfGroup(k *call, group ident.Group, before invariant.Service, faults probe) (cause excuse.Name, kept bool) {
	now := l.world.Invariants.ServiceOf(group)
	if !sameLeader(before, now) {
		return "", false
	}

	since, own := k.at-l.handshakeTime(), uint64(1)<<k.needs.link.Machine()
	ends := own | 1<<before.Leader
	if cause := faults(ends, since); cause != "" {
		return cause, true
	}
	// After an election, the client's server waits for the previous leader, which can be any server, for as long as it hears from it.
	if before.ElectedAt >= k.at-l.settleTime() {
		if cause := faults(own|l.running(), since); cause != "" {
			return cause, true
		}
	}

	// A change of members needs a majority of the old ones and of the new ones.
	current, after := before.Current, before
	if before.Changing || now.Changing || now.Majority != before.Majority {
		current, after = current&now.Current, now
	}
	for set := current; set != 0; set = (set - 1) & current {
		if before.Quorum(set) && after.Quorum(set) && faults(set|ends, since) == "" {
			return "", true
		}
	}
	cause = cmp.Or(faults(current, since), faults(current|ends, since))
	return cause, cause != ""
}

// running returns the set of the servers that are neither down nor paused.
func (l *Workload) running() (servers uint64) {
	for server := range l.world.Machines() {
		if l.world.Responds(server) {
			servers |= 1 << server
		}
	}
	return servers
}

func sameLeader(before, now invariant.Service) bool {
	return before.Leader >= 0 && now.Leader == before.Leader && now.Term == before.Term
}

// keptLeader reports whether a group has had the same leader and the same members since its service was as before.
func (l *Workload) keptLeader(group ident.Group, before invariant.Service) bool {
	now := l.world.Invariants.ServiceOf(group)
	return sameLeader(before, now) && !before.Changing && !now.Changing && now.Majority == before.Majority
}
