package fairshare

import (
	"testing"
)

// client is an account with a series of jobs: each takes workNanos, and arrives pauseNanos after the previous one.
type client struct {
	name       string
	work       int64
	pause      int64
	ready      int64 // when it wants the engine next
	used, wait int64 // in all, and the longest
}

// run has the engine work for clients until a time, always for the one that may begin first, or has waited longest.
func run(s *Usage, clients []*client, now, end int64) int64 {
	for now < end {
		var next *client
		var begin int64
		for _, c := range clients {
			at := max(c.ready, now)
			at += s.Rest(c.name, at)
			if next == nil || at < begin || at == begin && c.ready < next.ready {
				next, begin = c, at
			}
		}
		now = begin + next.work
		s.ChargeAdmitted(next.name, now, next.work)
		next.used += next.work
		next.wait = max(next.wait, begin-next.ready)
		next.ready = now + next.pause
	}
	return now
}

const second, millisecond = int64(1e9), int64(1e6)

// TestAnAccountThatNeverPausesUsesHalfWhileOthersAreServed has one account ask for all of the engine's time, and another one for little.
func TestAnAccountThatNeverPausesUsesHalfWhileOthersAreServed(t *testing.T) {
	greedy, modest := &client{name: "greedy", work: millisecond}, &client{name: "modest", work: millisecond / 10, pause: 2 * millisecond}
	var s Usage
	run(&s, []*client{modest, greedy}, 1, 10*second)
	if greedy.used < 49*second/10 || greedy.used > 51*second/10 {
		t.Errorf("the greedy account used %d ns of 10 s", greedy.used)
	}
	if modest.wait > greedy.work {
		t.Errorf("the modest account waited for %d ns", modest.wait)
	}
}

// TestAnAccountAloneNeverRests also has the account alone before others come, and again when they have gone.
func TestAnAccountAloneNeverRests(t *testing.T) {
	greedy, other := &client{name: "greedy", work: millisecond}, &client{name: "other", work: millisecond / 10, pause: millisecond}
	var s Usage
	now := run(&s, []*client{greedy}, 0, 10*second)
	if greedy.wait > 0 || s.MayRest("greedy") {
		t.Errorf("it waited for %d ns", greedy.wait)
	}
	other.ready = now
	now = run(&s, []*client{greedy, other}, now, now+second)
	if greedy.wait > 2*greedy.work {
		t.Errorf("it waited for %d ns for what it had done alone", greedy.wait)
	}
	now += presentNanos
	greedy.wait, greedy.ready = 0, now
	if run(&s, []*client{greedy}, now, now+second); greedy.wait > 0 {
		t.Errorf("it waited for %d ns for somebody who had gone", greedy.wait)
	}
}

// TestGreedyAccountsShareEvenly has two accounts ask for all of the time. Nothing of it is wasted.
func TestGreedyAccountsShareEvenly(t *testing.T) {
	a, b := &client{name: "a", work: millisecond}, &client{name: "b", work: millisecond / 2}
	var s Usage
	run(&s, []*client{a, b}, 0, 10*second)
	if a.used < 45*second/10 || b.used < 45*second/10 || a.used+b.used < 99*second/10 {
		t.Errorf("two accounts used %d and %d ns of 10 s", a.used, b.used)
	}
}

// TestLongWorkGetsLess has two accounts never pause. One of them does what makes a third one wait for long.
func TestLongWorkGetsLess(t *testing.T) {
	long, modest := &client{name: "long", work: 20 * millisecond}, &client{name: "modest", work: millisecond / 10, pause: 2 * millisecond}
	var s Usage
	run(&s, []*client{long, modest}, 0, 10*second)
	if part := float64(long.used) / float64(10*second); part < 0.15 || part > 0.25 {
		t.Errorf("it used %.2f of the time", part)
	}
}

// TestOneLongStepIsPaidFor has an account do something that takes far longer than everything else.
func TestOneLongStepIsPaidFor(t *testing.T) {
	var s Usage
	s.Charge("other", 1, 1)
	s.Charge("long", 300*millisecond, 200*millisecond)
	s.Charge("other", 301*millisecond, 1)
	if rest := s.Rest("long", 301*millisecond); rest < 700*millisecond || rest > 800*millisecond || !s.MayRest("long") {
		t.Errorf("it rests for %d ns", rest)
	}
	if s.Rest("other", 301*millisecond) != 0 || s.MayRest("other") {
		t.Error("the other account has to wait")
	}
}

// TestDominantAccountYieldsToBusyOnes checks the share of an account that never pauses next to different neighbours.
func TestDominantAccountYieldsToBusyOnes(t *testing.T) {
	for _, c := range []struct {
		other       client
		least, most float64
	}{
		{client{name: "occasional", work: millisecond / 100, pause: 50 * millisecond}, 0.49, 0.51},
		{client{name: "busy", work: millisecond / 100, pause: millisecond / 2}, 0.16, 0.19},
		{client{name: "busy and heavy", work: millisecond / 5, pause: millisecond}, 0.19, 0.26},
		{client{name: "greedy too", work: millisecond / 4}, 0.45, 0.51},
	} {
		greedy := &client{name: "greedy", work: millisecond / 10}
		run(&Usage{Yield: 4}, []*client{&c.other, greedy}, 1, 10*second)
		if part := float64(greedy.used) / float64(10*second); part < c.least || part > c.most {
			t.Errorf("next to %q it used %.2f of the time, want %.2f to %.2f", c.other.name, part, c.least, c.most)
		}
	}
}

// TestDebtIsBounded charges an account for a minute of work that it cannot refuse.
func TestDebtIsBounded(t *testing.T) {
	var s Usage
	for now := millisecond; now <= 60*second; now += millisecond {
		s.Charge("other", now, 0)
		s.Charge("follower", now, millisecond)
	}
	if rest := s.Rest("follower", 60*second); rest > debtNanosMax+2*millisecond {
		t.Errorf("it rests for %d ns", rest)
	}
}
