package placement

import (
	"fmt"
	"slices"
	"testing"

	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// threeZones puts the servers 1, 4 and 7 into one zone, 2, 5 and 8 into the next, and 3, 6 and 9 into the third.
func threeZones(server ident.Server) string { return fmt.Sprint(server % 3) }

// membersOf returns a voter for each server whose bit is set.
func membersOf(set int) (members []replica.Member) {
	for id := uint64(1); set>>(id-1) != 0; id++ {
		if set>>(id-1)&1 == 1 {
			members = append(members, replica.Member{ID: id, Server: ident.Server(id)})
		}
	}
	return members
}

func survivesEachZone(members []replica.Member) bool {
	for zone := range ident.Server(3) {
		if !replica.Quorum(members, func(m replica.Member) bool { return m.Server%3 != zone }) {
			return false
		}
	}
	return true
}

// carryOutJoint is story.carryOut for one step, which may concern a joint configuration.
func carryOutJoint(g *Membership, step Step) {
	g.Have = slices.Clone(g.Have)
	for i := range g.Have {
		switch m := &g.Have[i]; {
		case step.Kind == EnterJoint && slices.Contains(step.Switched, *m) && m.Learner:
			m.Learner, m.Standing = false, raftwire.Incoming
		case step.Kind == EnterJoint && slices.Contains(step.Switched, *m):
			m.Standing = raftwire.Outgoing
		case step.Kind == LeaveJoint && m.Standing == raftwire.Outgoing, step.Kind == StandBy && m.ID == step.Member.ID:
			m.Learner, m.Standing = true, raftwire.Standby
		case step.Kind == LeaveJoint && !m.Learner, step.Kind == Promote && m.ID == step.Member.ID:
			m.Learner, m.Standing = false, raftwire.Regular
		case step.Kind == HandOver && !m.Learner && votes(g.Want, m.ID):
			g.Self = m.ID
		}
	}
	switch step.Kind {
	case Add:
		g.Have = append(g.Have, step.Member)
	case Remove:
		g.Have = slices.DeleteFunc(g.Have, func(m replica.Member) bool { return m.ID == step.Member.ID })
	}
}

// TestNoStepExposesAGroupToTheLossOfAZone takes the catalog from each set of eight servers that survives the loss of any zone to each set
// that has a server in every zone. It also stands for streams, whose placements are some of those sets.
func TestNoStepExposesAGroupToTheLossOfAZone(t *testing.T) {
	s := &story{}
	for from := range 1 << 8 {
		have := membersOf(from)
		if !survivesEachZone(have) {
			continue
		}
		for to := range 1 << 8 {
			want := membersOf(to)
			if _, _, _, zones := Zones(threeZones).largest(want); zones < zonesMin {
				continue
			}
			Zones(threeZones).limitVotes(want)
			g := &s.group
			*g = Membership{
				Self: have[0].ID, Have: have, Want: want, Commit: 100, Progress: s.progress, Online: s.online, Zones: threeZones,
				Bootstrap: &Formation{Formed: true}, MayReturn: func(ident.Server) bool { return true },
			}
			for steps, step := 0, g.Next(); step.Kind != Done; steps, step = steps+1, g.Next() {
				if carryOutJoint(g, step); !survivesEachZone(g.Have) || steps == 50 {
					t.Fatalf("from %v to %v: step %d, %q, leads to %v", have, want, steps, show(step), g.Have)
				}
			}
			differs := func(m replica.Member) bool { return m.Joining() || m.Learner == votes(want, m.ID) }
			if len(g.Have) != len(want) || slices.ContainsFunc(g.Have, differs) {
				t.Fatalf("from %v to %v: the steps end at %v", have, want, g.Have)
			}
		}
	}
}

func TestAVoteStaysWhileItMayBeNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*story)
		want  StepKind
	}{
		"all is well":                    {func(*story) {}, EnterJoint},
		"the successor lags":             {func(s *story) { s.late = []uint64{4} }, Wait},
		"the wanted members are damaged": {func(s *story) { s.group.AllDamaged = true }, Promote},
		"they are damaged, and all vote": {func(s *story) { s.group.AllDamaged, s.group.Have = true, membersOf(0b1111) }, Wait},
		"the others have not answered":   {func(s *story) { s.group.Since = 101 }, Wait},
	} {
		s := &story{}
		have := append(membersOf(0b111), replica.Member{ID: 4, Server: 4, Learner: true})
		s.group = Membership{Self: 1, Have: have, Want: membersOf(0b1110), Commit: 100, Progress: s.progress, Online: s.online, Zones: threeZones}
		if c.spoil(s); s.group.Next().Kind != c.want {
			t.Errorf("%s: got %q, want %q", name, show(s.group.Next()), c.want)
		}
	}
}

func TestVotesAreLimitedOnlyWhereThatHelps(t *testing.T) {
	for zones, want := range map[string]string{
		"abc": "abc", "abca": "abc.", "aaabc": "a..bc", "abcab": "abcab", "aaabbc": "aa.bbc", "aaabb": "aaabb", "---bc": "---bc",
		"aab-": "aab-", "aaab-": "aaab-", "aaabc-": "aa.bc-",
	} {
		members, got := membersOf(1<<len(zones)-1), []byte(zones)
		Zones(func(s ident.Server) string { return map[bool]string{true: zones[s-1 : s]}[zones[s-1] != '-'] }).limitVotes(members)
		for i, m := range members {
			if m.Learner {
				got[i] = '.'
			}
		}
		if string(got) != want {
			t.Errorf("%s: the voters are %s, want %s", zones, got, want)
		}
	}
}

// The servers 1, 4 and 7 share a zone. Server 3 brings the third zone, after which 4 and 7 are to stand by.
func TestNobodyStandsByUntilTheThirdZoneVotes(t *testing.T) {
	for name, c := range map[string]struct {
		learner bool
		story   story
		voters  int
	}{
		"all is well":             {true, story{}, 3},
		"it lags":                 {true, story{late: []uint64{3}}, 4},
		"it fails as a learner":   {true, story{away: []ident.Server{3}}, 4},
		"it fails after its vote": {false, story{away: []ident.Server{3}}, 5},
	} {
		s, have, want := &c.story, membersOf(0b1001111), membersOf(0b1001111)
		have[2].Learner = c.learner
		Zones(threeZones).limitVotes(want)
		g := &s.group
		*g = Membership{
			Self: 1, Have: have, Want: want, Commit: 100, Progress: s.progress, Online: s.online, Zones: threeZones,
			Bootstrap: &Formation{Formed: true}, MayReturn: func(ident.Server) bool { return true },
		}
		for range 10 {
			carryOutJoint(g, g.Next())
		}
		if _, inside, outside, _ := g.Zones.largest(g.Have); inside+outside != c.voters {
			t.Errorf("%s: the members are %v, want %d voters", name, g.Have, c.voters)
		}
	}
}
