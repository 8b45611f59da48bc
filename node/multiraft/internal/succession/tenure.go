package succession

import "time"

const (
	// doublingsMax bounds how often the tenure doubles.
	doublingsMax = 5
	// calmElections is for how many election timeouts a replica must have had no reason to hand over until its attempts are forgotten.
	calmElections = 60
)

// Tenure paces the handovers of one replica. A transfer may fail, or the successor may be no better than it seemed and hand back, and each
// holds up writes. So the first attempt is made at once, and each further one after leading twice as long as before.
//
// Times are monotonic. The zero value is ready to use.
type Tenure struct {
	since    time.Duration // the election, or the last attempt after it
	tried    bool          // since the election
	attempts uint64
	gravest  Handicaps     // of those attempts
	askedAt  time.Duration // the last call of Try
}

// Elected records that the replica has become the leader.
func (t *Tenure) Elected(now time.Duration) { t.since, t.tried = now, false }

// Held returns how long the replica has led without trying to hand over.
func (t *Tenure) Held(now time.Duration) time.Duration { return now - t.since }

// Attempts counts the recent attempts, so that each can go to another of several equal members.
func (t *Tenure) Attempts() uint64 { return t.attempts }

// Try reports whether a leader with the given handicaps may hand over to a better member now, and if so records the attempt. election is the
// election timeout.
func (t *Tenure) Try(own Handicaps, now, election time.Duration) bool {
	if now-t.askedAt > calmElections*election {
		t.attempts, t.gravest = 0, 0
	}
	t.askedAt = now

	// Nobody hands back to a member that leaves, and a leader that is still stalled has no writes to hold up.
	if own >= Outgoing || own >= Stalled && t.tried {
		return true
	}

	repeats := t.attempts > 0 && own <= t.gravest
	if repeats && t.Held(now) < election<<min(t.attempts, doublingsMax) {
		return false
	}
	t.since, t.tried = now, true
	t.attempts++
	t.gravest = max(t.gravest, own)
	return true
}
