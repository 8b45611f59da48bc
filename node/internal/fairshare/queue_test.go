package fairshare

import (
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/cost"
)

// TestOneAccountDoesNotDelayOthers has one account ask for much more than there is time, while another asks for little now and then.
func TestOneAccountDoesNotDelayOthers(t *testing.T) {
	const long, short, steps = 10_000_000, 100_000, 10_000
	var turns Queue
	do := func(account string, now int64, f func()) bool {
		if turns.Ready(account, now) {
			f()
			return true
		}
		return turns.Add(account, 1, f)
	}
	random := rand.New(rand.NewPCG(1, 1))
	now, greedy, refused := int64(1), int64(0), 0
	for range steps {
		turns.EndStep()
		if random.IntN(10) == 0 {
			done := false
			do("modest", now, func() { done = true; turns.Charge("modest", now, short) })
			if !done {
				t.Fatalf("at %d the modest account waits", now)
			}
		}
		for range 3 {
			if !do("greedy", now, func() { greedy += long; turns.Charge("greedy", now, long) }) {
				refused++
			}
		}
		turns.EndStep()
		turns.Run(now)
		now += 1e6
	}
	if greedy > now/10 || greedy < now/20 {
		t.Errorf("the greedy account had %d of %d", greedy, now)
	}
	if refused == 0 || len(turns.turnOf("greedy").waiting) != WaitingMax {
		t.Errorf("%d refused, %d wait", refused, len(turns.turnOf("greedy").waiting))
	}
}

// TestNoStepDoesMuch also checks that the remaining work is done in the next steps without pauses, as no other account is served.
func TestNoStepDoesMuch(t *testing.T) {
	const piece = cost.Slice / 10
	var turns Queue
	done, steps := 0, 0
	for range 100 {
		f := func() { done++; turns.Charge("a", 1, piece) }
		if turns.Ready("a", 1) {
			f()
		} else {
			turns.Add("a", 0, f)
		}
	}
	for ; done < 100; steps++ {
		before := done
		turns.EndStep()
		if turns.Run(1); done != before+10 {
			t.Fatalf("step %d did %d pieces", steps, done-before)
		}
	}
	if steps != 9 {
		t.Errorf("%d more steps", steps)
	}
}

func TestAccountsThatWaitTakeTurns(t *testing.T) {
	var turns Queue
	var order []string
	for _, account := range []string{"a", "a", "a", "b", "b", "c"} {
		turns.Add(account, 0, func() { order = append(order, account) })
	}
	const long = int64(1e9)
	turns.Serve("a", long-1)
	turns.Charge("c", long, cost.Work(long))
	for now := long; ; {
		at, waits := turns.Next(now)
		if !waits {
			break
		}
		now = max(now, at)
		turns.EndStep()
		turns.Run(now)
	}
	if want := []string{"a", "b", "a", "b", "a", "c"}; !slices.Equal(order, want) {
		t.Errorf("in the order %q, want %q", order, want)
	}
}

func TestMemoryOfWhatWaitsIsBounded(t *testing.T) {
	var turns Queue
	done := 0
	for turns.Add("a", BytesMax/10, func() { done++ }) {
	}
	if !turns.Add("b", 2*BytesMax, func() { done++ }) {
		t.Error("an account pays for another one")
	}
	if turns.Add("b", 1, func() { done++ }) {
		t.Error("more waits behind a large piece")
	}
	for _, waits := turns.Next(1); waits; _, waits = turns.Next(1) {
		turns.EndStep()
		turns.Run(1)
	}
	if done != 11 || !turns.Add("a", BytesMax, func() {}) {
		t.Errorf("%d were done", done)
	}
}

// TestMeasuredRestDelaysButNeverStarves keeps an account in debt forever.
func TestMeasuredRestDelaysButNeverStarves(t *testing.T) {
	turns := Queue{Measured: func(string) int64 { return 100 }}
	if turns.Ready("a", 1) {
		t.Fatal("an account in debt is ready")
	}
	var now int64
	var done []int64
	for range 2 {
		turns.Add("a", 0, func() { done = append(done, now) })
	}
	for now = 1; now < 1000; now++ {
		turns.EndStep()
		turns.Run(now)
	}
	if want := []int64{101, 201}; !slices.Equal(done, want) {
		t.Errorf("done at %v, want %v", done, want)
	}
}
