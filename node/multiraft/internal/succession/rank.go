// Package succession decides who should lead a Raft group. It does no I/O, and knows nothing but its arguments.
//
// A leader has many reasons to make way, and the other members often have the same ones. So all reasons form one order of the members
// (Compare), and leadership moves by itself only to a strictly better member (Better). It cannot return unless a rank changes.
//
// That also holds if a leader overlooks a handicap of its own, or suspects another member of one. Where it cannot know a handicap of another,
// as of a server of an earlier release, Tenure bounds how often it tries.
package succession

import (
	"cmp"

	"weir/spec/ident"
)

// Handicaps is a set of reasons against a member as the leader. Each outweighs all earlier ones together.
type Handicaps uint16

// The handicaps.
const (
	// Slow means that its disk is much slower than that of another member.
	Slow Handicaps = 1 << iota
	// NoRoom means that it refuses messages, for a full disk or the storage limit of its server.
	NoRoom
	// Damaged means that some of its files are. It outweighs the above because only a follower is repaired, and can then lead again.
	Damaged
	// NoSnapshot means that it cannot save its state, or that others cannot use it. It can repair nobody.
	NoSnapshot
	// Unready means that it is catching up, or cannot use its disk.
	Unready
	// Stalled means that its log does not get on.
	Stalled
	// Outgoing means that it is to be removed from the group, and the others are ready for that.
	Outgoing
	// Stopping means that it, or its server, is about to stop.
	Stopping
)

// Member is a voter, as the leader sees it.
type Member struct {
	// ID is its Raft id.
	ID     uint64
	Server ident.Server

	Handicaps Handicaps
	// Hubs is the number of hubs that its server is linked to, if the stream follows these links.
	Hubs int
	// Preferred is set for the one member that the catalog prefers, if its leadership would even out the load or an operator has chosen it.
	Preferred bool

	// Match is how far its log has got. It is no part of the rank.
	Match uint64
}

// Compare ranks two members. The result is negative if a is the better leader, and 0 if they are equal.
func Compare(a, b Member) int {
	preference := 0
	if a.Preferred {
		preference--
	}
	if b.Preferred {
		preference++
	}
	return cmp.Or(cmp.Compare(a.Handicaps, b.Handicaps), cmp.Compare(b.Hubs, a.Hubs), preference)
}

// Best returns a member of the best rank, or false if there is none. Among equals it takes the longest log, which can take over soonest, and
// then the first from the position turn on.
func Best(members []Member, turn uint64) (best Member, found bool) {
	for i := range members {
		m := members[(turn+uint64(i))%uint64(len(members))]
		if !found || cmp.Or(Compare(m, best), cmp.Compare(best.Match, m.Match)) < 0 {
			best, found = m, true
		}
	}
	return best, found
}

// Better returns the Best of the others, and whether the leader should make way for it.
func Better(leader Member, others []Member, turn uint64) (Member, bool) {
	best, found := Best(others, turn)
	// A transfer holds up writes until the successor is ready. That is worth it only if the leader cannot go on.
	worthwhile := best.Handicaps&(Unready|Stalled) == 0 || leader.Handicaps&^best.Handicaps >= Stalled
	return best, found && worthwhile && Compare(best, leader) < 0
}
