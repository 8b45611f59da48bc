package succession

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

// drawHandicaps draws few, so that members are often equal.
func drawHandicaps(t *rapid.T) (set Handicaps) {
	for _, bit := range rapid.SliceOfN(rapid.IntRange(0, 7), 0, 2).Draw(t, "handicaps") {
		set |= 1 << bit
	}
	return set
}

// TestLeadershipNeverReturns lets each leader decide by a view of its own: it overlooks some of its handicaps, suspects the others of more,
// and does not reach all of them. Logs and loads change all the time.
func TestLeadershipNeverReturns(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		members, common := make([]Member, rapid.IntRange(2, 5).Draw(t, "members")), drawHandicaps(t)
		for i := range members {
			members[i] = Member{ID: uint64(i), Handicaps: common | drawHandicaps(t), Hubs: rapid.IntRange(0, 1).Draw(t, "hubs"), Preferred: i == 0}
		}

		led := []uint64{rapid.SampledFrom(members).Draw(t, "leader").ID}
		for turn := range uint64(30) {
			leader := members[led[len(led)-1]]
			leader.Handicaps &^= drawHandicaps(t)
			leader.Preferred = false

			var others []Member
			for _, m := range members {
				m.Handicaps |= drawHandicaps(t)
				m.Preferred = m.Preferred && rapid.Bool().Draw(t, "unbalanced")
				m.Match = rapid.Uint64Max(2).Draw(t, "match")
				if m.ID != leader.ID && rapid.Bool().Draw(t, "reached") {
					others = append(others, m)
				}
			}

			if next, moves := Better(leader, others, turn); moves {
				if slices.Contains(led, next.ID) {
					t.Fatalf("after %v, member %d of %+v leads again", led, next.ID, members)
				}
				led = append(led, next.ID)
			}
		}
	})
}

func TestWhoIsBetter(t *testing.T) {
	with := func(h Handicaps) Member { return Member{Handicaps: h} }
	for _, c := range []struct {
		name         string
		leader, a, b Member
		want         uint64
	}{
		{"all well", Member{}, Member{Match: 9}, Member{}, 0},
		{"all damaged", with(Damaged), with(Damaged), with(Damaged), 0},
		{"the intact one", with(Damaged), with(Damaged), with(Slow | NoRoom), 'b'},
		{"the longer log", with(Slow), Member{}, Member{Match: 1}, 'b'},
		{"no wait for the unready", with(Unready | Slow), with(Unready), with(Unready), 0},
		{"all stalled", with(Stalled | Damaged), with(Stalled), with(Stalled), 0},
		{"anyone at a shutdown", with(Stopping), with(Outgoing), with(Unready | Damaged), 'b'},
		{"a link before balance", Member{}, Member{Preferred: true}, Member{Hubs: 1}, 'b'},
		{"balance", Member{Hubs: 1}, Member{Hubs: 1, Preferred: true}, Member{Hubs: 1, Match: 1}, 'a'},
		{"no balance without a link", Member{Hubs: 1}, Member{Preferred: true}, Member{}, 0},
		{"nothing for slow disks", Member{}, Member{Handicaps: Slow, Preferred: true}, Member{Handicaps: Slow, Hubs: 1}, 0},
	} {
		c.a.ID, c.b.ID = 'a', 'b'
		if got, moves := Better(c.leader, []Member{c.a, c.b}, 0); moves != (c.want != 0) || moves && got.ID != c.want {
			t.Errorf("%s: moves to %c: %v", c.name, got.ID, moves)
		}
	}
}

// TestTenureDoublesWhileLeadershipComesBack is also what lets a leader serve if each one's first sync outlasts a stall.
func TestTenureDoublesWhileLeadershipComesBack(t *testing.T) {
	var tenure Tenure
	now := time.Hour
	lead := func(own Handicaps) (seconds int) {
		for tenure.Elected(now); !tenure.Try(own, now, time.Second); now += time.Second {
			seconds++
		}
		return seconds
	}

	var got []int
	for _, own := range []Handicaps{Damaged, Damaged, Slow, Stalled, Stalled, Stalled, Stopping, Stalled} {
		got = append(got, lead(own))
	}
	if want := []int{0, 2, 4, 0, 16, 32, 0, 1 << doublingsMax}; !slices.Equal(got, want) {
		t.Errorf("it leads for %v seconds, want %v", got, want)
	}
	if !tenure.Try(Stalled, now, time.Second) || tenure.Try(Slow, now, time.Second) {
		t.Error("a failed transfer is not repeated at once by a stalled leader alone")
	}

	now += (calmElections + 1) * time.Second
	if got := lead(Slow); got != 0 {
		t.Errorf("after a calm time it waits %d seconds", got)
	}
}
