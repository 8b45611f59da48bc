package placement

import (
	"cmp"
	"slices"

	"weir/model/rules"
	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// A group stops when a zone fails that has half of its voters. The catalog places the replicas of a stream in different zones, but that
// leaves two gaps, and each has a rule here:
//
//   - The catalog itself has a replica on every server. So the newest servers of a zone that has too many get no vote (limitVotes).
//   - A group passes through other sets of voters on the way to its placement. So a vote that would expose the group to the loss of a zone
//     changes only together with a second vote that makes up for it (Membership.jointStep).
//
// Two votes always suffice. A zone that one more voter would take to half of the votes must, if the placement is safe, also lose a voter or
// see another zone gain one. And at most two zones can be so close to half that both have to lose a voter at once.

// Zones returns the zone of a server. All servers without one are in the zone "".
type Zones func(ident.Server) string

// zones returns the zones of the servers, or nil if the votes of a group do not depend on them.
func (c *Controller) zones() Zones {
	if c.config.UniqueTag == "" {
		return nil
	}
	known := c.env.Catalog()
	// A bootstrap is over only when all its servers have had a vote.
	if !known.Formed() || !known.Version().Has(rules.VotesFollowZones) {
		return nil
	}
	return func(id ident.Server) string { return known.Zone(id, c.config.UniqueTag) }
}

// largest returns a zone with the most voters, their number, and the numbers of the other voters and of the named zones with a voter.
func (z Zones) largest(members []replica.Member) (zone string, inside, outside, zones int) {
	votes := map[string]int{}
	total := 0
	for _, m := range members {
		if m.Learner {
			continue
		}
		total++
		own := z(m.Server)
		if votes[own]++; votes[own] > inside {
			zone, inside = own, votes[own]
		}
	}
	delete(votes, "")
	return zone, inside, total - inside, len(votes)
}

// safe reports whether the voters keep their majority without any one zone.
func (z Zones) safe(members []replica.Member) bool {
	_, inside, outside, _ := z.largest(members)
	return inside < outside
}

// zonesMin is the least number of zones over which a group can survive the loss of one.
const zonesMin = 3

// limitVotes turns the last members of the largest zone into learners, until that zone has fewer than half of the votes. Servers without
// a zone keep their votes and are no third zone, because they may only be waiting for the restart that gives them their tags.
func (z Zones) limitVotes(members []replica.Member) {
	zone, inside, outside, zones := z.largest(members)
	if zone == "" || zones < zonesMin {
		return
	}
	for i := len(members) - 1; inside >= outside; i-- {
		if m := &members[i]; !m.Learner && z(m.Server) == zone {
			m.Learner = true
			inside--
		}
	}
}

// votes reports whether the member with the Raft id is among the voters of a list.
func votes(members []replica.Member, id uint64) bool {
	return slices.ContainsFunc(members, func(m replica.Member) bool { return m.ID == id && !m.Learner })
}

// switched returns the members of the group after the given ones have gained or lost their votes.
func (g *Membership) switched(members ...replica.Member) []replica.Member {
	after := slices.Clone(g.Have)
	for i, m := range after {
		after[i].Learner = m.Learner != replica.HasMember(members, m.ID)
	}
	return after
}

// exposes reports whether the group survives the loss of any zone, now and at its placement, but would not if these votes changed. A
// group whose wanted members are all damaged has to accept that, because no voter may leave until a new one is intact and votes.
func (g *Membership) exposes(members ...replica.Member) bool {
	return g.Zones != nil && !g.AllDamaged && g.Zones.safe(g.Have) && g.Zones.safe(g.Want) && !g.Zones.safe(g.switched(members...))
}

// dueSwitches returns the members whose votes should change and can: learners that have caught up, and voters that are not wanted as such.
// The leader comes last, because it has to hand over.
func (g *Membership) dueSwitches() (due []replica.Member) {
	var own []replica.Member
	for _, m := range g.Have {
		switch wanted := votes(g.Want, m.ID); {
		case m.Learner && wanted && g.caughtUp(m.ID):
			due = append(due, m)
		case m.Learner || wanted || g.AllDamaged:
		case m.ID == g.Self:
			own = append(own, m)
		default:
			due = append(due, m)
		}
	}
	return append(due, own...)
}

// jointStep returns a change of votes that neither Promote nor Remove can make: of two votes at once, or of a voter that stays as a learner.
func (g *Membership) jointStep() (Step, bool) {
	if g.Zones == nil || !g.Zones.safe(g.Want) {
		return Step{}, false
	}
	due := g.dueSwitches()
	for _, first := range due {
		var choices [][]replica.Member
		switch {
		case !first.Learner && !g.mayShrink():
		case !first.Learner && replica.HasMember(g.Want, first.ID) && !g.maySpareVotes():
		case g.exposes(first):
			for _, second := range due {
				choices = append(choices, []replica.Member{first, second}) // with itself, it still exposes the group
			}
		case !first.Learner && replica.HasMember(g.Want, first.ID):
			choices = append(choices, []replica.Member{first})
		}
		for _, switched := range choices {
			if !g.exposes(switched...) && g.answers(g.switched(switched...)) {
				slices.SortFunc(switched, func(a, b replica.Member) int { return cmp.Compare(a.ID, b.ID) })
				return Step{Kind: EnterJoint, Switched: switched}, true
			}
		}
	}
	return Step{}, false
}

// maySpareVotes reports whether all wanted voters vote and are online. Until then, a vote too many in one zone makes up for a missing one.
func (g *Membership) maySpareVotes() bool {
	return g.complete() && !slices.ContainsFunc(g.Want, func(w replica.Member) bool { return !w.Learner && !g.Online(w.Server) })
}

// leaveJoint returns the next step of a group in a joint configuration.
func (g *Membership) leaveJoint() Step {
	switch {
	case g.Rescuing:
		return Step{Kind: MergeJoint}
	case g.AllDamaged:
		return Step{} // an outgoing voter may have the last intact copy
	case g.outgoing(g.Self):
		return Step{Kind: HandOver}
	}
	return Step{Kind: LeaveJoint}
}

// outgoing reports whether a member loses its vote when the joint configuration ends.
func (g *Membership) outgoing(id uint64) bool {
	return slices.ContainsFunc(g.Have, func(m replica.Member) bool { return m.ID == id && m.Standing == raftwire.Outgoing })
}

// nextStandby returns a learner of the catalog that lacks its vote only because of its zone, and does not know that yet. Its server is
// unhealthy until it knows, and cannot work that out itself, because its unique_tag may differ from the leader's.
func (g *Membership) nextStandby() (replica.Member, bool) {
	if g.Zones == nil || g.Bootstrap == nil {
		return replica.Member{}, false
	}
	for _, m := range g.Have {
		if m.Joining() && replica.HasMember(g.Want, m.ID) && g.MayReturn(m.Server) && g.caughtUp(m.ID) {
			m.Standing = raftwire.Standby
			return m, true
		}
	}
	return replica.Member{}, false
}
