// Package modelcheck is a model checker for the real replication code. It runs three instances of node/replica, with the Raft library and the
// wire encoding, through every order of the events of a small Scope, and checks Raft's safety rules in every state. Disks, the network
// and the state machine are modelled.
//
// The search is breadth-first, so a counterexample has the fewest steps possible. Two things make it fast:
//
//   - A server is a deterministic automaton. Each pair of a server's state and an input runs on the real code once, and is looked up from
//     then on. A state of the cluster is thus a few small numbers (automaton.go).
//   - A state is skipped if it was reached before with at least as much of the scope left to spend (visited.go).
//
// A symbolic scope is searched in sets of states, kept as decision diagrams (symbolic.go). That reaches far more states but records no
// paths, so after a violation the breadth-first search looks for the plan.
//
// States are compared by 64-bit hashes. With 10^8 states, the chance that a collision hides one is below 1 in 3,000.
package modelcheck

import (
	"errors"
	"fmt"
	"slices"
)

// Result is the outcome of a search. It depends on nothing but the scope and the code under test.
type Result struct {
	// States counts distinct states of the cluster, Transitions the steps taken between them. A symbolic search counts a state once
	// for each budget that can be left there, and reports neither Transitions nor Depth.
	States, Transitions int
	// Executions counts the distinct steps of single servers, each of which ran on the real code.
	Executions int
	// Depth is the number of steps to the farthest state.
	Depth int
	// Violation is the rule that was broken, or "". Plan is a shortest sequence of steps that breaks it; it is empty if only the
	// symbolic search gets that far.
	Violation string
	Plan      []string
}

// ErrTooLarge means that a scope has more states than allowed.
var ErrTooLarge = errors.New("the search is incomplete")

// origin records how a state was first reached.
type origin struct {
	parent uint32
	step   step
}

// Search explores a scope until it is exhausted or a rule is broken. It gives up after statesMax states, of about 100 bytes each. progress
// may be nil; it is called after each level.
func Search(scope Scope, statesMax int, progress func(Result)) (Result, error) {
	m := newModel(scope)
	start := m.elect()
	if m.violation != "" {
		// Even the first election breaks a rule. Search that election instead, for its shortest plan.
		start, m.violation = unelected(), ""
	}
	if !scope.Symbolic {
		return m.searchStates(start, statesMax, progress)
	}
	result, err := m.searchSets(start, statesMax*bytesPerState, progress)
	if result.Violation != "" {
		m.violation = ""
		if shortest, _ := m.searchStates(start, statesMax, progress); shortest.Violation != "" {
			result.Violation, result.Plan = shortest.Violation, shortest.Plan
		}
	}
	return result, err
}

// bytesPerState is about the memory that searchStates needs for one state.
const bytesPerState = 100

// searchStates searches breadth-first, one state at a time.
func (m *model) searchStates(start cluster, statesMax int, progress func(Result)) (Result, error) {
	var (
		result        Result
		seen          visited
		level, deeper = []cluster{start}, []cluster(nil)
		origins       = []origin{{}}
		steps         []step
	)
	seen.add(start.hash(), start.left)
	for parent := uint32(0); ; result.Depth++ {
		for i := range level {
			steps = m.enabled(&level[i], steps[:0])
			for _, s := range steps {
				next := level[i]
				m.take(&next, s)
				result.Transitions++
				if m.violation == "" && seen.add(next.hash(), next.left) {
					m.checkState(&next)
					deeper, origins = append(deeper, next), append(origins, origin{parent, s})
				}
				result.States, result.Executions = len(origins), m.executions
				if result.Violation = m.violation; m.violation != "" {
					result.Plan = m.narrate(start, append(pathTo(origins, parent), s))
					return result, nil
				}
			}
			if parent++; len(origins) > statesMax {
				return result, fmt.Errorf("%w: more than %d states", ErrTooLarge, statesMax)
			}
		}
		if level, deeper = deeper, level[:0]; len(level) == 0 {
			return result, nil
		}
		if progress != nil {
			progress(result)
		}
	}
}

// pathTo returns the steps from the first state to the given one.
func pathTo(origins []origin, state uint32) []step {
	var path []step
	for ; state != 0; state = origins[state].parent {
		path = append(path, origins[state].step)
	}
	slices.Reverse(path)
	return path
}
