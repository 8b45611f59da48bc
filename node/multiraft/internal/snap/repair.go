package snap

import (
	"fmt"
	"time"

	"weir/node/event"
	"weir/spec/ident"
)

// A replica under repair goes on following its leader, so under load it has outrun every snapshot by the time that it has fetched it. For the
// last pass it is therefore held: it gets no Raft messages. If the majority needs the replica, the group stands still meanwhile, and the hold
// ends when the replica loses its leader. So the passes before must leave little to do. The storage keeps what they have verified and
// fetched, and each pass deals only with what was written during the one before.

// The pause after a hold that was in vain, in election timeouts. It doubles, because each such hold may cost the group an election.
const (
	firstHoldBackoff   = 2
	longestHoldBackoff = 64
)

// stagnantPasses is after how many passes that were hardly shorter than the one before the replica is held anyway. A single such pass may
// be chance, and a further pass costs much less than an election.
const stagnantPasses = 3

// passes is the progress of a repair.
type passes struct {
	began    int64         // monotonic time at which the current pass began
	previous time.Duration // how long the pass before it took; 0: there was none
	stagnant int           // how many were hardly shorter than the one before
	// askedAgain is set once the last pass has asked for a second manifest.
	askedAgain bool
}

// backoff is the pause of a repair. Unlike a suspension, it does not delay a snapshot that Raft offers.
type backoff struct {
	until     int64
	elections int64
}

// Repair begins to fetch the data of a group from the server that leads it, if the limit on transfers allows it, nothing of the group is
// being fetched yet, and the repair is not backing off. Only what is damaged here, or missing, comes over the network.
func (t *Transfers) Repair(group ident.Group, from ident.Server) {
	if t.step.Mono >= t.backoffs[group].until {
		t.receive(&receiving{group: group, from: from, repair: true, passes: passes{began: t.step.Mono}})
	}
}

// outdated reports whether the replica has outrun the snapshot of a repair.
func (r *receiving) outdated(own Replica) bool { return r.repair && r.manifest.Index < own.Commit() }

// nextPass asks for a newer snapshot, and holds the replica if that pass is to be the last.
func (t *Transfers) nextPass(r *receiving) {
	took := time.Duration(t.step.Mono - r.passes.began)
	short := took <= time.Duration(t.electionNanos)/2
	if r.passes.previous > 0 && took > r.passes.previous/8*7 {
		r.passes.stagnant++
	}
	r.passes.began = t.step.Mono
	r.passes.previous = took

	// If the stream grows about as fast as the passes work, only a hold can end them.
	endless := r.passes.stagnant >= stagnantPasses
	r.held = short || endless || t.env.OthersSuffice(r.group)
	t.askManifest(r)
}

// askAgainIfOutdated asks for another manifest if that of the last pass is too old to be installed, and reports whether it has. A leader that
// is writing a checkpoint answers with that one, which may have begun before the hold. Its next checkpoint cannot have.
func (t *Transfers) askAgainIfOutdated(r *receiving) bool {
	if !r.held || r.passes.askedAgain || !r.outdated(t.env.Replica(r.group)) {
		return false
	}
	r.passes.askedAgain = true
	t.askManifest(r)
	return true
}

// backOff pauses a repair whose hold has ended without an install.
func (t *Transfers) backOff(group ident.Group) {
	elections := min(max(2*t.backoffs[group].elections, firstHoldBackoff), longestHoldBackoff)
	pause := time.Duration(elections * t.electionNanos)
	t.backoffs[group] = backoff{until: t.step.Mono + int64(pause), elections: elections}
	t.step.Log(event.Warn, fmt.Sprintf("The last pass of the repair of %s did not finish, and is tried again in %v", t.env.Name(group), pause))
}
