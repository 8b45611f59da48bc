package invariant

import "weir/node/replica"

// forwardedRead identifies a read that a follower has confirmed. The term is the one that the follower was in, whatever it has claimed.
type forwardedRead struct {
	lead
	reply string
}

// readStart describes the moment at which a follower has forwarded a read.
type readStart struct {
	follower  uint64
	committed uint64 // the highest commit of any leader
	at        int64
}

// ReadForwarded implements multiraft.ForwardedReads.
func (m *Monitor) ReadForwarded(follower *replica.Replica, reply string) {
	ch, group := m.checker, follower.Group()
	key := forwardedRead{lead{group, follower.Term()}, reply}
	ch.forwarded[key] = append(ch.forwarded[key], readStart{follower: follower.ID(), committed: ch.raft.commits[group], at: ch.world.Now()})
}

// ReadArrived implements multiraft.ForwardedReads. The read counts as begun at the follower, and needs no round trip, only if the follower
// has forwarded this very request in the leader's term, and the two are a majority. The confirmation itself is not consulted.
func (m *Monitor) ReadArrived(leader *replica.Replica, reply string) {
	ch := m.checker
	key := forwardedRead{lead{leader.Group(), leader.Term()}, reply}
	starts := ch.forwarded[key]
	if len(starts) == 0 {
		return
	}
	ch.forwarded[key] = starts[1:]

	follower, known := leader.Member(starts[0].follower)
	if known && !follower.Learner && ch.voters(leader) <= 3 {
		m.arrived = &starts[0]
	}
}

// ReadStarted records the start of a read and returns the function to call when it is answered. By then the replica must
// have applied everything that any leader had committed at the start (Raft thesis, section 6.4). A sole voter needs no read index: an
// entry that it has committed but postponed has been shown to nobody.
func (m *Monitor) ReadStarted(r *replica.Replica) (answered func()) {
	ch, group := m.checker, r.Group()
	committed, at := ch.raft.commits[group], ch.world.Now()
	if ch.voters(r) == 1 {
		committed = min(committed, ch.raft.answers[group])
	}
	needsQuorum := !ch.plan.Cluster.ReadLease && ch.voters(r) > 1
	if start := m.arrived; start != nil {
		m.arrived = nil
		// A leader that was replaced while the request was under way lacks the later commits, but it must still show all of its own.
		committed = min(committed, max(start.committed, r.Commit()))
		at = start.at
		needsQuorum = false
	}
	return func() {
		if ch.hidden(group) || r.Volatile() {
			return
		}
		// An unconfirmed read is only stale in rare schedules, but it is always too fast. The run continues, because a stale read would
		// be the better report.
		if took := ch.world.Now() - at; needsQuorum && ch.voters(r) > 1 && took < 2*ch.plan.Cluster.LatencyMinMicros*1000 {
			ch.Defer("read-unconfirmed", "group %d: node %d answers a read of %d ms after %d ns, less than a round trip",
				group, m.Index, at/1_000_000, took)
		}
		if persistsAsync(r) {
			committed = min(committed, ch.raft.commits[group]) // the first election after a crash may have lowered it
		}
		if applied := r.Machine().Applied(); applied < committed {
			ch.Violate("stale-read", "group %d: node %d answers a read of %d.%03ds from index %d, a leader had committed %d before",
				group, m.Index, at/1_000_000_000, at/1_000_000%1000, applied, committed)
		}
	}
}

func (ch *Checker) voters(r *replica.Replica) (n int) {
	for _, member := range ch.deciding(r) {
		if !member.Learner {
			n++
		}
	}
	return n
}
