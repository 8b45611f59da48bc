package repair

import (
	"slices"

	"weir/spec/ident"
)

// A replica that has replayed its log compares its state with the others at once, since a quiet stream may never reach the next regular
// comparison. It sends its digest, and those that stand at the same entry reply. In a busy stream none may, so it tries again a few times.

const (
	// meetingAttempts is how often a replica that knows a leader sends its digest, retryNanos apart.
	meetingAttempts = 8
	// meetingsPerTick spreads the digests of a server with thousands of streams over several ticks.
	meetingsPerTick = 256
)

// meeting is the comparison that follows the start of a replica.
type meeting struct {
	attemptsLeft int   // 0 once it is decided
	dueAt        int64 // monotonic
}

// Recovered starts the comparison for a replica that was recovered from the disk.
func (r *Repairer) Recovered(group ident.Group) {
	if r.config.DigestEvery != 0 {
		r.groups[group].meeting = meeting{attemptsLeft: meetingAttempts}
		r.meeting = append(r.meeting, group)
	}
}

// ServerUp forgets the digests of a server with a new session. It may have restarted, and then needs replies again.
func (r *Repairer) ServerUp(server ident.Server) {
	for _, h := range r.groups { // order-free: each changes on its own
		h.digests.Forget(server)
	}
}

// meetAll sends the digests that are due.
func (r *Repairer) meetAll() {
	now, budget := r.step.Mono, meetingsPerTick
	r.meeting = slices.DeleteFunc(r.meeting, func(group ident.Group) (over bool) {
		h, own := r.groups[group], r.env.Replica(group)
		if h == nil || own == nil || h.Stopped() || h.meeting.attemptsLeft == 0 || len(own.Members()) < 2 {
			return true
		}
		// Without a leader the replicas need not stand at the same entry.
		if budget > 0 && h.meeting.dueAt <= now && own.Leader() != 0 {
			budget--
			h.meeting = meeting{attemptsLeft: h.meeting.attemptsLeft - 1, dueAt: now + retryNanos}
			r.exchangeDigests(group)
		}
		return false
	})
}
