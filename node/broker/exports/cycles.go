package exports

import "weir/model/subject"

// step is an import as an edge in the direction of its messages: from importer to exporter for a service, the reverse for a stream.
type step struct {
	account, at int // indexes of the account and its import
	from, to    string
	before      string // the subject in the source account
	after       string // the subject in the destination account
	// state is 0 for unvisited, 1 while the step is on the search path, and 2 afterwards.
	state uint8
}

// findCycles reports the imports that lead into a cycle.
func findCycles(all []Account) (problems []Problem) {
	for _, kind := range [...]Kind{Stream, Service} {
		var steps []step
		for i := range all {
			for at := range all[i].Imports {
				if m := &all[i].Imports[at]; m.Kind == kind {
					steps = append(steps, stepOf(i, at, all[i].Name, m))
				}
			}
		}
		for i := range steps {
			if closes(steps, i) {
				at := &steps[i]
				problems = append(problems, Problem{all[at.account].Name, -1, at.at, -1, ErrCycle})
			}
		}
	}
	return problems
}

func stepOf(account, at int, name string, i *Import) step {
	names, err := subject.NewRenaming(i.Subject, i.Local())
	if err != nil {
		return step{account: account, at: at} // checkImport reports it
	}
	if i.Kind == Service {
		return step{account: account, at: at, from: name, to: i.Account, before: names.Here(), after: names.There()}
	}
	return step{account: account, at: at, from: i.Account, to: name, before: names.There(), after: names.Here()}
}

// closes searches depth-first from a step and reports whether it reaches a step on the search path.
func closes(steps []step, i int) bool {
	s := &steps[i]
	if s.state != 0 {
		return s.state == 1
	}
	s.state = 1
	cycle := false
	for next := range steps {
		n := &steps[next]
		if n.from == s.to && subject.Overlaps(n.before, s.after) && closes(steps, next) {
			cycle = true
			break
		}
	}
	s.state = 2
	return cycle
}
