package invariant

import (
	"slices"
	"strings"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/replica"
	"weir/sim/trace"
	"weir/spec/ident"
)

// digestEvery is how many applied entries pass between two digests of a group: a digest costs in proportion to the
// state. It counts indexes, so that all incarnations look at the same ones.
const digestEvery = 4

// digests remembers what each group's state was at each applied index, over all incarnations: applying the same entries
// again, or restoring a checkpoint of them, must lead to the same state.
type digests struct {
	seen map[applied]uint64
	// consumers are sums of the states of the consumers.
	consumers map[applied]uint64
	// restored holds checksums of the states that a copy was restored from.
	restored map[uint64]bool
	twins    map[ident.Group]*twin
	scratch  []byte // holds a section during sumOfSections
	// spoiled is the set of machines on which a fault has ever corrupted the state of a stream.
	spoiled uint64
	// everSpoiled is set once a fault has corrupted any state in memory, be it the catalog.
	everSpoiled bool
}

type applied struct {
	group ident.Group
	index uint64
}

// Applied checks an entry that a replica has just applied. digest computes the digest of the resulting state.
func (m *Monitor) Applied(group ident.Group, index uint64, digest func() uint64, effects []effect.Effect) {
	ch, at := m.checker, applied{group, index}
	m.noteMessages(at, effects)
	m.noteCommit(at)
	m.noteQueuedMessages(at, effects)
	if ch.hidden(at.group) || m.appliedEarly(at) {
		return
	}
	m.appliedEntry(at)
	m.checkQuota(at, effects)
	ch.follow(m, at, effects)
	ch.countEntry(at)
	m.checkMove(at, effects)
	ch.advanceTwin(m, at, digest)
	// What was derived from the former configuration is the most likely to differ after a checkpoint.
	updated := slices.ContainsFunc(effects, func(f effect.Effect) bool { return f.Kind == effect.StreamUpdated })
	if index == 1 || updated {
		ch.noteRetention(m.stream(group))
	}
	if at.index%digestEvery != 0 && !updated {
		return
	}
	now := digest()
	ch.trace.Add(trace.Digest, uint64(at.group), now, nil)
	before, known := ch.digests.seen[at]
	if m.Spoiled != 0 && at.group == m.Spoiled {
		if !known || before != now {
			return // the plan has corrupted it, and it is not repaired yet
		}
		m.Spoiled = 0
	}
	if known && before != now && !m.forgets(at) {
		ch.Violate("digest", "group %d at index %d has the digest %016x in incarnation %d of node %d, it had %016x",
			at.group, at.index, now, m.Gen, m.Index, before)
	}
	ch.digests.seen[at] = now
	m.checkExpiry(at, m.stream(group))
	// Many groups never get to twinEvery.
	if at.index%twinEvery == 0 || at.index == digestEvery || updated {
		ch.checkRestore(m, at)
	}
}

// SpoiledStream records that a fault has corrupted the state of a stream in this machine's memory.
func (m *Monitor) SpoiledStream(group ident.Group) {
	m.Spoiled = group
	m.checker.digests.spoiled |= 1 << m.Index
	m.checker.digests.everSpoiled = true
}

// SpoiledCatalog records the same for the catalog.
func (m *Monitor) SpoiledCatalog() {
	m.Spoiled = CatalogGroup
	m.checker.digests.everSpoiled = true
}

// Logged checks a line of the server's log: a corrupted state must stop the replica that has it, and never the correct ones. Those would
// be replaced by copies of the leader's, so that clients need not notice.
func (m *Monitor) Logged(text string) {
	m.checkDamageReport(text)
	if strings.HasSuffix(text, "bootstrapped by this server") {
		m.noteBootstrap()
	}

	spoiled := m.checker.digests.spoiled
	if spoiled != 0 && spoiled&(1<<m.Index) == 0 && strings.Contains(text, "differs from that of the other replicas") {
		m.checker.Violate("right-replica-stopped", "node %d has a correct state, and logs: %s", m.Index, text)
	}
}

// forgets reports whether the group is a memory stream of a single server, which is empty after each start: its indexes begin anew.
func (m *Monitor) forgets(at applied) bool {
	memory := false
	if len(m.checker.machines) > 1 {
		return false
	}
	if m.Node == nil { // it is still starting, and cannot be asked
		return m.ledger(at.group).at(at.index) == nil
	}
	m.Node.Engine().EachReplica(func(id ident.Group, r *replica.Replica) {
		if s, ok := r.Machine().(*stream.Machine); ok && id == at.group {
			memory = s.Config().Storage == jsapi.MemoryStorage
		}
	})
	return memory
}
