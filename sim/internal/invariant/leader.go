package invariant

import (
	"weir/node/replica"
	"weir/spec/ident"
)

// Replica returns a machine's replica of a stream in the global account, or nil.
func (ch *Checker) Replica(node int, stream string) (found *replica.Replica) {
	m := ch.machines[node]
	if m.Node == nil || m.Catalog() == nil {
		return nil
	}

	entry := m.Catalog().Stream("$G", stream)
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if entry != nil && group == entry.Group {
			found = r
		}
	})
	return found
}

// StreamLeader returns the machine that leads a stream of the global account in the highest term. The term is 0 if none does.
func (ch *Checker) StreamLeader(stream string) (node int, term uint64) {
	for i := range ch.machines {
		if r := ch.Replica(i, stream); r != nil && r.IsLeader() && r.Term() > term {
			node, term = i, r.Term()
		}
	}
	return node, term
}
