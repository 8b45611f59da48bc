package snap

import (
	"slices"

	"weir/node/multiraft/internal/repair"
	"weir/spec/ident"
)

// A sender gives out no snapshot of a state that another voter contradicts; package repair says why. The comparison of digests takes one
// round trip. But a voter may be unable to reply, for example because its replica is stopped, while the group needs the receiver for its
// majority. So silence counts as consent once the group has stood still for a while. As long as it goes on, a majority is applying entries,
// and replies at the next regular comparison at the latest.

const (
	// stillElections is for how many election timeouts a comparison waits while the group applies nothing.
	stillElections = 2
	// comparisonNanos bounds a comparison in any case, so that it ends before the receiver gives up.
	comparisonNanos = IdleNanos / 2
)

//go:generate go tool stringer -type=comparisonState,reliefState -output=enum_string.go

// comparisonState is how far a comparison has got.
type comparisonState uint8

const (
	notCompared comparisonState = iota
	comparing
	// compared lasts for the whole transfer. The last pass of a repair holds the receiver, and has no time for another comparison.
	compared
)

// comparison is the comparison of digests that precedes the first manifest of a transfer. Its times are monotonic.
type comparison struct {
	state comparisonState
	// first and latest are the entries of the first and the latest request for digests, which were sent at firstAt and latestAt.
	first, latest     uint64
	firstAt, latestAt int64
}

// beginComparison asks for the digests of the other voters. The manifest follows when they allow it.
func (t *Transfers) beginComparison(s *sending) {
	now, applied := t.step.Mono, t.env.Applied(s.group)
	s.comparison = comparison{state: comparing, first: applied, latest: applied, firstAt: now, latestAt: now}
	t.env.Compare(s.group)
	t.advanceComparison(s)
}

// Compared notes that a digest of a group has arrived.
func (t *Transfers) Compared(group ident.Group) {
	waits := func(s *sending) bool { return s.group == group && s.comparison.state == comparing }
	if !slices.ContainsFunc(t.sendings, waits) {
		return
	}
	for _, s := range slices.Clone(t.sendings) {
		if waits(s) {
			t.advanceComparison(s)
		}
	}
}

// advanceComparison continues the transfer, refuses it, or goes on waiting.
func (t *Transfers) advanceComparison(s *sending) {
	if t.refusedAsStopped(s) {
		return
	}

	c, now := &s.comparison, t.step.Mono
	if applied := t.env.Applied(s.group); applied != c.latest && now-c.latestAt >= t.electionNanos/2 {
		// The others may have passed the entry before the request reached them.
		c.latest, c.latestAt = applied, now
		t.env.Compare(s.group)
	}

	// A receiver under repair has the state, and a vote. One that Raft has offered the snapshot to is too far behind.
	var behind ident.Server
	if s.member != 0 {
		behind = s.to
	}
	standing := t.env.Standing(s.group, c.first, behind)
	overdue := now-c.latestAt >= stillElections*t.electionNanos || now-c.firstAt >= comparisonNanos
	switch {
	case standing == repair.Confirmed, standing == repair.Unconfirmed && overdue:
		c.state = compared
		t.manifest(s)
	case overdue:
		t.env.Withheld(s.group)
		t.refuse(s.to, s.group, "another replica has a different state, and no majority says which is right")
		t.endSending(s, false)
	}
}
