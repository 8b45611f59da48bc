package invariant

import (
	"maps"
	"slices"

	"weir/node/replica"
	"weir/spec/ident"
)

// Expendable reports whether the cluster must tolerate the loss of this machine's disk: every group keeps a majority of
// voters with intact disks, under every membership that a replica last knew.
func (m *Monitor) Expendable() bool {
	ch := m.checker
	if !ch.Founded() {
		return false
	}
	for _, other := range ch.machines {
		if other.Node != nil && other.changing() {
			return false // The membership is about to change.
		}
	}
	for _, known := range ch.raft.seen {
		for _, group := range slices.Sorted(maps.Keys(known)) {
			if !ch.majorityWithout(known[group].members, m) {
				return false
			}
		}
	}
	return true
}

// Founded reports whether all founding servers have become voters of the catalog. Until then the cluster tolerates no loss.
func (ch *Checker) Founded() bool {
	at := ch.Leader(CatalogGroup)
	if at < 0 {
		return false
	}
	c := ch.machines[at].Catalog()
	return c != nil && c.Formed()
}

// Joined reports whether the leader of the catalog knows a server of this machine's name, or the machine has no JetStream to register.
func (m *Monitor) Joined() bool {
	ch := m.checker
	bare := m.Index+1 == ch.plan.Cluster.Bare
	return bare || ch.Founded() && ch.machines[ch.Leader(CatalogGroup)].Catalog().ServerNamed(m.Name) != nil
}

func (ch *Checker) majorityWithout(members []replica.Member, m *Monitor) bool {
	own := func(member replica.Member) bool {
		at, known := ch.servers[member.Server]
		return known && ch.machines[at] == m && m.ID == member.Server
	}
	whole := func(member replica.Member) bool {
		at, known := ch.servers[member.Server]
		other := ch.machines[at]
		return known && other != m && other.ID == member.Server && !other.Gone && !other.Rotten
	}
	return !hasVoter(members, own) || isQuorum(members, whole)
}

// changing reports whether a log of the machine has a change of the membership that is not applied.
func (m *Monitor) changing() bool {
	found := false
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		l := m.ledger(group)
		for index := r.Applied().Index + 1; index <= l.base+uint64(len(l.entries)); index++ {
			if e := l.at(index); e != nil && e.kind != 0 {
				found = true
			}
		}
	})
	return found
}
