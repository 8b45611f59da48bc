package modelcheck

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"weir/sim/internal/keyed"
	"weir/sim/plants"
	"weir/spec/gate"
)

const statesMax = 5_000_000

func TestSmallScopesPassWithEqualCounts(t *testing.T) {
	gate.Only(t, "searches many states")

	for _, text := range []string{"propose=2,crash", "propose,timeout", "propose,read,pause", "spare,change,heartbeat", "timeout,drop,duplicate,delay,in-order"} {
		scope := must(ParseScope(text))
		first, second := must(Search(scope, statesMax, nil)), must(Search(scope, statesMax, nil))
		if first.Violation != "" || first.States < 100 || !reflect.DeepEqual(first, second) {
			t.Errorf("%s: %+v, then %+v", text, first, second)
		}
	}
}

func TestForwardedReadsAreNeverStale(t *testing.T) {
	gate.Only(t, "searches many states")

	for _, text := range []string{"forward,timeout", "forward,propose", "forward,read,timeout,delay,in-order"} {
		r := must(Search(must(ParseScope(text)), statesMax, nil))
		if r.Violation != "" {
			t.Errorf("%s: %s, after these steps:\n%s", text, r.Violation, strings.Join(r.Plan, "\n"))
		}
	}
}

func TestCommitIsJudgedByTheVotersOfItsLeader(t *testing.T) {
	gate.Only(t, "searches many states")

	r := must(Search(must(ParseScope("change,timeout,delay=2,in-order")), statesMax, nil))
	if r.Violation != "" {
		t.Errorf("%s, after these steps:\n%s", r.Violation, strings.Join(r.Plan, "\n"))
	}
}

// The symbolic search must count exactly the states that a plain enumeration finds.
func TestSymbolicSearchReachesEveryState(t *testing.T) {
	gate.Only(t, "tries many cases")

	for _, text := range []string{"propose,crash,drop,duplicate", "propose,timeout,symmetric", "timeout,crash,lossy", "propose,heartbeat,lossy"} {
		scope := must(ParseScope(text + ",symbolic"))
		m, seen := newModel(scope), map[cluster]bool{}
		var visit func(cluster)
		visit = func(c cluster) {
			if c.applied = 0; seen[c] {
				return
			}
			seen[c] = true
			for _, s := range m.enabled(&c, nil) {
				next := c
				m.take(&next, s)
				visit(next)
			}
		}
		visit(m.elect())
		if got := must(Search(scope, statesMax, nil)); got.States != len(seen) || got.Executions != m.executions || got.Violation != "" {
			t.Errorf("%s: %+v, want %d states and %d executions", text, got, len(seen), m.executions)
		}
	}
}

// TestMemoizedStepsEqualRealOnes guards the fingerprint. It takes random walks on live servers, which do not share the history of the
// server that a state was first seen on, and compares each step with the table.
func TestMemoizedStepsEqualRealOnes(t *testing.T) {
	a, r := newAutomaton(Scope{}), keyed.Key(1).Rand("walks")
	for range 100 {
		states, live := []uint32{0, 1, 2}, []*server{a.rebuild(0), a.rebuild(1), a.rebuild(2)}
		var network []uint32
		for n := range 100 {
			at, in := r.Below(servers), input{}
			switch {
			case n == 0:
				at, in.kind = 0, Timeout
			case n > 30 && r.Chance(80) && live[at].proposals < countMax:
				in.kind = keyed.Pick(r, Propose, Propose, Propose, Read, Heartbeat, forgetLeader, Timeout, Crash)
			case len(live[at].pending) > 0:
				in.kind = sync
			case len(network) > 0:
				i := r.Below(len(network))
				at, in = int(a.packets[network[i]].to-1), input{deliver, network[i]}
				network = slices.Delete(network, i, i+1)
			default:
				continue
			}
			want, got := *a.next(states[at], in), a.execute(live[at], states[at], in)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("state %d: a live server gives %+v, the table %+v", states[at], got, want)
			}
			states[at], network = got.to, append(network, got.sent...)
		}
	}
}

func TestOnlyCoveredBudgetsAreSkipped(t *testing.T) {
	var v visited
	for _, c := range []struct {
		scope string
		isNew bool
	}{{"propose=2,crash", true}, {"propose", false}, {"propose=3", true}, {"crash=2", true}, {"propose=2,crash", false}} {
		if scope := must(ParseScope(c.scope)); v.add(1, scope.budget()) != c.isNew {
			t.Errorf("%s: new is %v", c.scope, !c.isNew)
		}
	}
}

func TestLimits(t *testing.T) {
	for _, text := range Scopes {
		if _, err := Search(must(ParseScope(text)), 10, nil); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s with 10 states: %v", text, err)
		}
	}
	for _, text := range []string{"", "flood", "crash=8", "crash=-1", "read,symbolic"} {
		if _, err := ParseScope(text); err == nil {
			t.Errorf("the scope %q is accepted", text)
		}
	}
}

func TestPlantsAreFound(t *testing.T) {
	for _, p := range plants.All() {
		if p.Scope == "" {
			continue
		}
		t.Run(p.Name, func(t *testing.T) {
			plants.Put(t, p.Name)
			if r, err := Search(must(ParseScope(p.Scope)), statesMax, nil); r.Violation == "" || len(r.Plan) == 0 {
				t.Errorf("not found in %s: %+v, %v", p.Scope, r, err)
			}
			if scope, err := ParseScope(p.Scope + ",symbolic"); err == nil {
				if r, err := Search(scope, statesMax, nil); len(r.Plan) == 0 {
					t.Errorf("not found by the symbolic search: %+v, %v", r, err)
				}
			}
		})
	}
}
