package exports

import "weir/model/subject"

// hop is an import as an edge in the direction of its messages: from importer to exporter for a service, the reverse for a stream.
type hop struct {
	account, at int // indexes of the account and its import
	from, to    string
	before      string // the subject in the source account
	after       string // the subject in the destination account
	// state is 0 for unvisited, 1 while the hop is on the search path, and 2 afterwards.
	state uint8
}

// findCycles reports the imports that lead into a cycle.
func findCycles(all []Account) (problems []Problem) {
	for _, kind := range [...]Kind{Stream, Service} {
		var hops []hop
		for i := range all {
			for at := range all[i].Imports {
				if m := &all[i].Imports[at]; m.Kind == kind {
					hops = append(hops, hopOf(i, at, all[i].Name, m))
				}
			}
		}
		leaving := map[string][]*hop{}
		for i := range hops {
			leaving[hops[i].from] = append(leaving[hops[i].from], &hops[i])
		}
		for i := range hops {
			if closes(kind, leaving, &hops[i]) {
				at := &hops[i]
				problems = append(problems, Problem{all[at.account].Name, -1, at.at, -1, ErrCycle})
			}
		}
	}
	return problems
}

func hopOf(account, at int, name string, i *Import) hop {
	names, err := subject.NewRenaming(i.Subject, i.Local())
	if err != nil {
		return hop{account: account, at: at} // checkImport reports it
	}
	if i.Kind == Service {
		return hop{account: account, at: at, from: name, to: i.Account, before: names.Here(), after: names.There()}
	}
	return hop{account: account, at: at, from: i.Account, to: name, before: names.There(), after: names.Here()}
}

// closes searches depth-first from a hop and reports whether it reaches a hop on the search path.
func closes(kind Kind, leaving map[string][]*hop, s *hop) bool {
	if s.state != 0 {
		return s.state == 1
	}
	s.state = 1
	cycle := false
	for _, n := range leaving[s.to] {
		if n == s && kind == Service {
			continue // an account imports its own service to measure its latency, and no request passes an import twice
		}
		if subject.Overlaps(n.before, s.after) && closes(kind, leaving, n) {
			cycle = true
			break
		}
	}
	s.state = 2
	return cycle
}
