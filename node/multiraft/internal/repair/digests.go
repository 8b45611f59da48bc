package repair

import (
	"errors"
	"fmt"
	"slices"

	"weir/node/event"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Replicas exchange state digests at the same log indexes. The majority is right, even against the leader. A stream replica that differs
// transfers its leadership and stops. Its data is quarantined when it is replaced, since the majority may have copied a wrong state.
//
// A corrupt catalog must not spread from its leader and delete streams. The log of the differing server is still sound, so it stays a
// member, gives up leadership and installs the new leader's state.

// catalogDigestEvery is the distance in log entries between two comparisons of the catalog, which is small and seldom changes.
const catalogDigestEvery = 8

// errOutvoted is in the cause of a stream's replica that is stopped for its digest.
var errOutvoted = errors.New("differs from that of the other replicas")

// Applied sends the local digest if index is one of the comparison points, or if a replica that is ahead has sent its digest of that index.
func (r *Repairer) Applied(group ident.Group, index uint64) {
	switch every := r.config.DigestEvery; {
	case every == 0:
	case group == catalog && index%catalogDigestEvery == 0, group != catalog && index%every == 0 && len(r.env.Replica(group).Members()) > 1:
		r.exchangeDigests(group)
	case group != catalog && r.groups[group].digests.Has(index):
		r.exchangeDigests(group)
	}
}

// exchangeDigests sends the local digest to the other replicas and checks it against theirs.
func (r *Repairer) exchangeDigests(group ident.Group) { r.compareDigests(group, r.sendDigest(group)) }

func (r *Repairer) sendDigest(group ident.Group) (index uint64) {
	own := r.env.Replica(group)
	index, digest := own.Machine().Applied(), own.Machine().Digest()
	for _, m := range own.Members() {
		if to := m.Server; to != r.config.Server {
			r.env.Send(to, &peerwire.Frame{Kind: peerwire.Digest, Group: group, Index: index, Digest: digest})
		}
	}
	r.groups[group].digests.Note(index, r.config.Server, digest)
	return index
}

// ReceiveDigest records another server's digest at an index.
func (r *Repairer) ReceiveDigest(group ident.Group, from ident.Server, index, digest uint64) {
	h, own := r.groups[group], r.env.Replica(group)
	if h == nil || own == nil {
		return
	}
	before, known := h.digests.Of(index, from)
	if !h.digests.Note(index, from, digest) {
		// The entry is too old for the tally, so a repetition would look new, and two replicas that lag there would reply to each other forever.
		return
	}
	if index == own.Machine().Applied() && !h.Stopped() {
		// The sender may be verifying its own state, and may have missed ours. What it repeats gets no reply, which ends the exchange.
		mine, told := h.digests.Of(index, r.config.Server)
		if !told || !known || before != digest || mine != own.Machine().Digest() {
			r.sendDigest(group)
		}
	}
	r.compareDigests(group, index)
}

// compareDigests compares the state here at an entry with what a majority has.
func (r *Repairer) compareDigests(group ident.Group, index uint64) {
	h, own := r.groups[group], r.env.Replica(group)
	digest, known := h.digests.Of(index, r.config.Server)
	verdict, right := h.digests.Count(index, own.Members())
	differs := func(m replica.Member) bool {
		other, told := h.digests.Of(index, m.Server)
		return known && told && other != digest
	}
	h.mismatch = verdict == tallyOpen && (h.mismatch || slices.ContainsFunc(own.Members(), differs))
	if known && verdict != tallyOpen {
		h.meeting.attemptsLeft = 0
	}
	switch {
	case !known || h.Stopped() || group == catalog && h.Fetches() && h.state != Disputed:
	case verdict == tallySplit:
		// There is no majority, so the wrong replica is unknown. Stopping all of them would only cost availability.
		r.noteUndecided(group, index)
	case verdict == tallyAgreed && digest == right:
		h.undecided = nil
		h.note(confirmed, nil) // in a dispute, it is the leader that is wrong
	case verdict == tallyAgreed && group != catalog:
		r.Condemn(group, fmt.Errorf("its state at entry %d %w", index, errOutvoted))
	case verdict == tallyAgreed:
		r.overrule(index, right)
	}
}

// noteUndecided reports, once until a majority agrees again, that the digests of an entry differ and none has a majority.
func (r *Repairer) noteUndecided(group ident.Group, index uint64) {
	if h := r.groups[group]; h.undecided == nil {
		h.undecided = fmt.Errorf("the servers have different states at entry %d, and no majority agrees", index)
		r.step.Log(event.Error, fmt.Sprintf("Data of %s may be wrong: %v", r.env.Name(group), h.undecided))
	}
}

// overrule fetches the catalog from the leader, because a majority that includes it has a different one.
func (r *Repairer) overrule(index, right uint64) {
	h, own := r.groups[catalog], r.env.Replica(catalog)
	if !own.IsLeader() {
		leader, known := own.Member(own.Leader())
		if digest, told := h.digests.Of(index, leader.Server); !known || !told || digest != right {
			return
		}
	}
	err := fmt.Errorf("its state at entry %d differs from that of the other servers", index)
	r.step.Log(event.Error, "Stream catalog differs from the majority; replacing it with the leader's copy: "+err.Error())
	h.note(overruled, err)
	r.fetchLater(catalog, h)
}

// dispute notes that the catalog here is not the leader's, and asks the others for theirs.
func (r *Repairer) dispute() {
	h := r.groups[catalog]
	err := fmt.Errorf("its state at entry %d differs from the leader's", r.env.Replica(catalog).Machine().Applied())
	if h.note(contradicted, err) {
		r.step.Log(event.Error, "Stream catalog is disputed; keeping the local copy until a majority decides: "+err.Error())
	}
	r.env.Postpone(catalog, retryNanos)
	r.exchangeDigests(catalog)
	r.fetchLater(catalog, h)
}
