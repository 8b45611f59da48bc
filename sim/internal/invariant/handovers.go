package invariant

import (
	"bytes"
	"math"

	"weir/node/replica"
	"weir/spec/ident"
)

// Leadership must not bounce. Faults and restarts give a server a few reasons to hand a group over, but not handoversEach within
// handoverElections election units.
const (
	handoversEach     = 8
	handoverElections = 20
)

// handovers counts how often the leaders of a group have made way.
type handovers struct {
	asked   int   // those that a request for a step-down can explain
	unasked int   // the others, from since on
	since   int64 // virtual time
}

// ClientSent notes the requests for a step-down among the bytes of a client. Each excuses one handover of every group.
func (ch *Checker) ClientSent(data []byte) {
	ch.elections.stepDowns += bytes.Count(data, []byte(".LEADER.STEPDOWN"))
}

// handedOver checks that the leaders of a group do not keep making way.
func (ch *Checker) handedOver(group ident.Group) {
	h, now := ch.elections.handovers[group], ch.world.Now()
	switch {
	case h.asked < ch.elections.stepDowns:
		h.asked++
	case now-h.since > handoverElections*ch.electionUnit():
		h.unasked, h.since = 1, now
	default:
		h.unasked++
	}
	ch.elections.handovers[group] = h

	if h.unasked > handoversEach*len(ch.machines) {
		ch.Violate("leader-bounces", "the leadership of group %d was handed over %d times in %d ms, though nobody asked for that",
			group, h.unasked, (now-h.since)/1_000_000)
	}
}

// Succession is the change from one leader of a group to the next, who may be the same server in a later term.
type Succession struct {
	// From is the machine of the former leader, and HandedOver says that this leader has chosen its successor.
	From       int
	HandedOver bool
	// At is the time of the election. ServedAt is when the group was first seen to serve again, or math.MaxInt64.
	At, ServedAt int64
}

// Successions returns those of a group in a cluster, oldest first. The caller must not change them.
func (ch *Checker) Successions(group ident.Group) []Succession {
	return ch.elections.successions[group]
}

// noteSuccession records the election of a leader, unless it is the group's first. It must precede the update of ch.raft.newest.
func (ch *Checker) noteSuccession(r *replica.Replica) {
	former, hadLeader := ch.raft.newest[r.Group()]
	if hadLeader {
		s := Succession{From: ch.raft.leaders[former], HandedOver: r.LeadsByTransfer(), At: ch.world.Now(), ServedAt: math.MaxInt64}
		ch.elections.successions[r.Group()] = append(ch.elections.successions[r.Group()], s)
	}
}

// endSuccessions follows a change of a replica that serves.
func (ch *Checker) endSuccessions(m *Monitor, r *replica.Replica) {
	all := ch.elections.successions[r.Group()]
	for i := len(all) - 1; i >= 0 && all[i].ServedAt == math.MaxInt64; i-- {
		// A replaced leader may not know it yet, and a new one takes no requests until its server's catalog is current.
		if r.Term() < ch.raft.newest[r.Group()].term || ch.CatalogLags(m.Index) {
			return
		}
		all[i].ServedAt = ch.world.Now()
	}
}
