package invariant

import (
	"math/bits"
	"slices"

	"weir/model/consumer"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// Service says which machines serve a Raft group at one moment. In its sets, bit i stands for machine i.
type Service struct {
	// Leader is the machine of a leader that serves and is not handing over, or -1. It has led since ElectedAt, in Term.
	Leader    int
	Term      uint64
	ElectedAt int64
	// Current is the set of the leader and of the voters that it keeps up to date.
	Current uint64
	// Quorum reports whether a set of machines can commit entries. It is nil without a leader. Outside a joint configuration, that takes
	// Majority voters.
	Quorum   func(machines uint64) bool
	Majority int
	// Changing is set in a joint configuration, and while the members are not those that the catalog wants.
	Changing bool
	// Complete is set if Current has all voters.
	Complete bool
}

// ServiceOf returns the present service of a group of a cluster.
func (ch *Checker) ServiceOf(group ident.Group) Service {
	s := Service{Leader: -1}
	at := ch.Leader(group)
	if at < 0 {
		return s
	}
	r := ch.machines[at].replica(group)
	if r == nil || !r.Serving() || r.Transferring() {
		return s
	}

	s.Leader, s.Term, s.ElectedAt, s.Current = at, r.Term(), ch.elections.electedAt[group], 1<<at
	members, voters := r.Members(), 0
	for _, member := range members {
		if member.Learner {
			continue
		}
		voters++
		if node, known := ch.servers[member.Server]; known && progress(r, member.ID).State == replica.Replicating {
			s.Current |= 1 << node
		}
	}
	s.Majority = voters/2 + 1
	s.Quorum = func(machines uint64) bool {
		return isQuorum(members, func(member replica.Member) bool {
			node, known := ch.servers[member.Server]
			return known && machines>>node&1 == 1
		})
	}
	s.Complete = bits.OnesCount64(s.Current) == voters
	if catalog := ch.NewestCatalog(); catalog != nil && catalog.ByGroup(group) != nil {
		s.Changing = !catalog.ByGroup(group).IsConverged()
	}
	s.Changing = s.Changing || isJoint(members)
	return s
}

// CatalogOf returns the catalog of a machine, or nil if the machine is down or has none.
func (ch *Checker) CatalogOf(node int) *meta.Machine {
	if m := ch.machines[node]; m.Node != nil {
		return m.Catalog()
	}
	return nil
}

// CatalogLags reports whether a machine has no catalog, or has yet to catch up after its start.
func (ch *Checker) CatalogLags(node int) bool {
	return ch.CatalogOf(node) == nil || ch.machines[node].Node.Engine().Hello().Unready
}

// NewestCatalog returns the most advanced catalog of the running servers, or nil.
func (ch *Checker) NewestCatalog() (newest *meta.Machine) {
	for node := range ch.machines {
		if c := ch.CatalogOf(node); c != nil && (newest == nil || c.Applied() > newest.Applied()) {
			newest = c
		}
	}
	return newest
}

// LacksServer reports whether the catalog places a replica of a stream on a server that has left for good, or has lost its disk.
func (ch *Checker) LacksServer(s *meta.Stream) bool {
	lost := func(r meta.Replica) bool {
		node, known := ch.servers[r.Server]
		return !known || ch.machines[node].Gone || ch.machines[node].ID != r.Server
	}
	return slices.ContainsFunc(s.Replicas, lost) || slices.ContainsFunc(s.Former, lost)
}

// Consumer returns the state of a consumer at the leader of its stream, or nil if the leader has no consumer of that name. known is false if
// the stream has no leader.
func (ch *Checker) Consumer(group ident.Group, name string) (state *consumer.State, known bool) {
	s := ch.leadingStream(group)
	if s == nil {
		return nil, false
	}
	return s.ConsumerByName(name), true
}

// LacksConsumer reports whether the replica of a stream that has applied the most entries has no consumer with an id. Unlike Consumer, it
// needs no leader. It reports false for a local consumer, which no replica has between two leaders.
func (ch *Checker) LacksConsumer(group ident.Group, id uint64) bool {
	if stream.IsLocal(id) {
		return false
	}

	var newest *stream.Machine
	for _, m := range ch.machines {
		if s := m.stream(group); s != nil && (newest == nil || s.Applied() > newest.Applied()) {
			newest = s
		}
	}
	return newest != nil && newest.Consumer(id) == nil
}

// ConsumerBegunAt returns the index of the entry that created or last reset a consumer, or 0 if the leader of its stream does not know it.
func (ch *Checker) ConsumerBegunAt(group ident.Group, id uint64) uint64 {
	s := ch.leadingStream(group)
	if s == nil {
		return 0
	}
	return s.ConsumerBegunAt(id)
}

// leadingStream returns the state of a stream at its leader, or nil.
func (ch *Checker) leadingStream(group ident.Group) *stream.Machine {
	at := 0
	if ch.clustered() {
		at = ch.Leader(group)
	}
	if at < 0 {
		return nil
	}
	return ch.machines[at].stream(group)
}

// stamp is the sequence and the timestamp of a stored message.
type stamp struct {
	seq  uint64
	time int64
}

// WasStored reports whether any replica of any stream has stored a message with a sequence and a timestamp.
func (ch *Checker) WasStored(seq uint64, time int64) bool { return ch.stamps[stamp{seq, time}] }

// replica returns the replica of a group on the machine, or nil.
func (m *Monitor) replica(group ident.Group) (found *replica.Replica) {
	if m.Node == nil {
		return nil
	}
	m.Node.Engine().EachReplica(func(id ident.Group, r *replica.Replica) {
		if id == group {
			found = r
		}
	})
	return found
}
