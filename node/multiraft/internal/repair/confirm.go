package repair

import (
	"slices"

	"weir/spec/ident"
)

// A replica that installs a snapshot takes over the sender's state, right or wrong, and from then on votes for it. A wrong leader would so
// gain a majority against the replica that is right. The leader of a stream therefore compares digests before it gives out a snapshot.
//
// It sends the digest of the entry that it has just applied. The others learn of a commit from the leader, so even in a busy stream they
// have seldom passed that entry, and reply when they reach it. Any later comparison serves as well.

// Standing is what the other voters say about the local state of a group.
type Standing uint8

// The closed set of standings.
const (
	// Unconfirmed means that a voter has yet to reply, and that none has contradicted.
	Unconfirmed Standing = iota
	// Confirmed means that a majority has the same state, or that all voters which can reply have it.
	Confirmed
	// Contradicted means that a voter has another state, and that no majority has the local one.
	Contradicted
)

// Compare asks the other replicas of a stream for their digests of the entry that was applied last.
func (r *Repairer) Compare(group ident.Group) {
	if r.config.DigestEvery != 0 && group != catalog {
		r.exchangeDigests(group)
	}
}

// StandingSince evaluates the comparisons from an entry on. No reply is expected from the server behind, which may be 0. The catalog is
// always Confirmed, because a server that disputes it keeps its own copy.
func (r *Repairer) StandingSince(group ident.Group, index uint64, behind ident.Server) Standing {
	if r.config.DigestEvery == 0 || group == catalog {
		return Confirmed
	}
	for _, round := range slices.Backward(r.groups[group].digests.rounds) {
		if round.index < index {
			break
		}
		if standing := r.standingAt(group, round.index, behind); standing != Unconfirmed {
			return standing
		}
	}
	return Unconfirmed
}

func (r *Repairer) standingAt(group ident.Group, index uint64, behind ident.Server) Standing {
	tally, members := &r.groups[group].digests, r.env.Replica(group).Members()
	mine, known := tally.Of(index, r.config.Server)
	if !known {
		return Unconfirmed
	}
	if verdict, right := tally.Count(index, members); verdict == tallyAgreed {
		if mine == right {
			return Confirmed
		}
		return Contradicted
	}

	standing := Confirmed
	for _, m := range members {
		// The objection of a server that is gone no longer counts, because the group may now need the snapshot for its majority.
		if m.Learner || m.Server == r.config.Server || !r.env.Reachable(m.Server) {
			continue
		}
		switch digest, told := tally.Of(index, m.Server); {
		case told && digest != mine:
			return Contradicted
		case !told && m.Server != behind:
			standing = Unconfirmed
		}
	}
	return standing
}

// Withheld reports that a snapshot is refused, because the local state has stayed Contradicted. An operator has to decide which is right.
func (r *Repairer) Withheld(group ident.Group) {
	r.noteUndecided(group, r.env.Replica(group).Machine().Applied())
}
