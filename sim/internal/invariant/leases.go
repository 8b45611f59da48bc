package invariant

import (
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// StreamDeleted checks, when a client learns that a stream is deleted, that no replica still holds a read lease for it.
func (ch *Checker) StreamDeleted(name string) {
	for _, m := range ch.machines {
		if m.Node == nil || !ch.clustered() {
			continue
		}
		m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
			s, ok := r.Machine().(*stream.Machine)
			if ok && s.Name() == name && !ch.hidden(group) && ch.deleted(group) && m.Node.Engine().Serves(group) && r.Reads.Leased(m.Clock.Now()) {
				ch.Violate("lease-outlives-stream", "node %d answers reads of group %d by a lease, a client knows that stream %s is deleted", m.Index, group, name)
			}
		})
	}
}

// deleted reports whether a catalog has had a stream and has it no more.
func (ch *Checker) deleted(group ident.Group) bool {
	for _, m := range ch.machines {
		if m.Node == nil {
			continue
		}
		c := m.Catalog()
		if c == nil || len(ch.decisions.ids[group]) == 0 || c.ByGroup(group) != nil {
			continue
		}
		if c.Applied() >= ch.decisions.known[replicaKey{group, ch.decisions.ids[group][0]}] {
			return true
		}
	}
	return false
}

// leasesEnded checks that no earlier leader still holds a lease when a new one is elected.
func (ch *Checker) leasesEnded(leader *Monitor, elected *replica.Replica) {
	for _, m := range ch.machines {
		if m == leader || m.Node == nil {
			continue
		}
		m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
			if group == elected.Group() && r.Term() < elected.Term() && r.Reads.Leased(m.Clock.Now()) {
				ch.Violate("lease-outlives-term", "group %d: node %d is elected in term %d, node %d has a lease of term %d",
					group, leader.Index, elected.Term(), m.Index, r.Term())
			}
		})
	}
}
