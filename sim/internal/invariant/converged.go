package invariant

import (
	"cmp"
	"fmt"

	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/ident"
)

// hosted is one replica of a group.
type hosted struct {
	machine *Monitor
	replica *replica.Replica
}

// replicas returns every group with its replicas on servers that run, in a fixed order.
func (ch *Checker) replicas() (groups []ident.Group, of map[ident.Group][]hosted) {
	of = map[ident.Group][]hosted{}
	for _, m := range ch.machines {
		if m.Node == nil {
			continue
		}
		m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
			if of[group] == nil {
				groups = append(groups, group)
			}
			of[group] = append(of[group], hosted{m, r})
		})
	}
	return groups, of
}

// Unconverged explains why the cluster has not converged. It returns "" for a single server, and once every group has a
// leader, the members that the catalog asks for, and the same state on all running members.
func (ch *Checker) Unconverged() string {
	if len(ch.machines) == 1 {
		return ""
	}
	groups, of := ch.replicas()
	if len(of[CatalogGroup]) == 0 {
		return "no server has the catalog"
	}
	for _, group := range groups {
		if text := ch.unconvergedGroup(group, of[group]); text != "" {
			return text
		}
	}
	return cmp.Or(ch.unconvergedCatalog(of), ch.unraised(groups, of))
}

func (ch *Checker) unconvergedGroup(group ident.Group, all []hosted) string {
	at := ch.Leader(group)
	if ch.hidden(group) {
		return ""
	}
	if at < 0 {
		text := fmt.Sprintf("group %d has no leader", group)
		for _, h := range all {
			text += fmt.Sprintf("; node %d: %s", h.machine.Index, describe(h.replica))
		}
		return text
	}
	var leader *replica.Replica
	for _, h := range all {
		if h.machine.Index == at {
			leader = h.replica
		}
	}
	if leader == nil || !leader.Serving() {
		return fmt.Sprintf("the leader of group %d on node %d does not serve", group, at)
	}
	for _, m := range leader.Members() {
		node, known := ch.servers[m.Server]
		switch {
		case known && ch.machines[node].Gone && ch.plan.Spares == 0:
			continue
		case !known || ch.machines[node].Gone:
			return fmt.Sprintf("group %d has a member that left for good", group)
		case ch.machines[node].ID != m.Server:
			return fmt.Sprintf("group %d has a member on a disk of node %d that was wiped", group, node)
		case m.Joining():
			return fmt.Sprintf("the replica of group %d on node %d is a learner; %s; the leader knows %+v", group, node, describe(leader),
				progress(leader, m.ID))
		}
		if text := difference(group, leader, all, ch.machines[node]); text != "" {
			return text
		}
	}
	return ""
}

// difference describes how a member differs from its leader, or returns "".
func difference(group ident.Group, leader *replica.Replica, all []hosted, m *Monitor) string {
	for _, h := range all {
		if h.machine != m {
			continue
		}
		a, b := h.replica.Applied().Index, leader.Applied().Index
		switch {
		case h.replica.Broken() != nil:
			return fmt.Sprintf("the replica of group %d on node %d is broken: %v", group, m.Index, h.replica.Broken())
		case a != b:
			return fmt.Sprintf("group %d on node %d has applied %d, its leader %d; %s, %s; the leader knows %+v", group, m.Index, a, b,
				describe(h.replica), describe(leader), progress(leader, h.replica.ID()))
		case h.replica.Machine().Digest() != leader.Machine().Digest():
			return fmt.Sprintf("group %d on node %d differs from its leader at index %d", group, m.Index, a)
		}
		return ""
	}
	return fmt.Sprintf("node %d, a member of group %d, has no replica of it", m.Index, group)
}

// describe summarizes a replica for a failure report.
func describe(r *replica.Replica) string {
	return fmt.Sprintf("term %d, last %d, commit %d, at rest %v", r.Term(), r.LastIndex(), r.Commit(), r.Quiesced())
}

func progress(leader *replica.Replica, id uint64) replica.Progress {
	p, _ := leader.Progress(id)
	return p
}

// unconvergedCatalog compares what the catalog asks for with what there is.
func (ch *Checker) unconvergedCatalog(of map[ident.Group][]hosted) string {
	catalog, ok := of[CatalogGroup][0].replica.Machine().(*meta.Machine)
	if !ok {
		return "group 1 is not the catalog"
	}
	for _, s := range catalog.All() {
		group := s.Group
		if len(of[group]) == 0 {
			return fmt.Sprintf("no server has group %d of stream %s", group, s.Name)
		}
		if !s.IsConverged() && ch.plan.Gone == 0 {
			return fmt.Sprintf("the placement of stream %s > %s is not settled: the catalog wants %v instead of %v, and group %d has %v",
				s.Account, s.Name, s.Replicas, s.Former, group, of[group][0].replica.Members())
		}
	}
	return ""
}
