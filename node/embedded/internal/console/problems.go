package console

import (
	"fmt"
	"slices"

	"weir/model/mqtt"
	"weir/node/monitor"
)

// problemsMax bounds the problems in a Report: once those of the page, and once all others.
const problemsMax = 20

// sharedKinds are the problems of a stream whose cause lies with servers or accounts, and so strikes many streams at once.
var sharedKinds = []monitor.ProblemKind{
	monitor.ProblemNoLeader, monitor.ProblemNoQuorum, monitor.ProblemLost, monitor.ProblemReplicasMissing, monitor.ProblemZoneShared,
	monitor.ProblemCatchingUp, monitor.ProblemDiskFull, monitor.ProblemCheckpointFailed, monitor.ProblemUnknownAccount,
	monitor.ProblemMoveAbandoned,
}

// cause identifies the problems that are shown as one.
type cause struct {
	kind                  monitor.ProblemKind
	server, account, item string
	// remedy keeps apart, for example, a stream that can be rescued from one that can only be deleted.
	remedy string
	// concerning keeps the streams of the page apart, so that a stream's page shows that stream's own problem.
	concerning bool
}

// causeOf returns the cause of a problem, or false if the problem stands for itself.
func (s *selection) causeOf(p *monitor.Problem) (cause, bool) {
	if p.Stream == "" || !slices.Contains(sharedKinds, p.Kind) {
		return cause{}, false
	}
	c := cause{kind: p.Kind, server: p.Server, item: p.Item, remedy: p.Remedy, concerning: s.concerns(p)}
	if p.Kind == monitor.ProblemUnknownAccount {
		c.account = p.Account
	}
	return c, true
}

// set names the set of the leaderless streams that have this cause.
func (c cause) set() string { return fmt.Sprintf("%s %t %s", c.kind, c.concerning, c.remedy) }

// addLeaderless adds a set for each cause of a missing leader, which is the one kind for which the servers list overlapping streams.
func (sets streamSets) addLeaderless(problems []monitor.Problem, s *selection) {
	for _, p := range problems {
		if c, shared := s.causeOf(&p); shared && c.kind == monitor.ProblemNoLeader {
			sets.add(c.set(), p.Account, p.Stream)
		}
	}
}

// groupProblems keeps the first problem of each cause, and gives it the number of streams and the earliest time of all.
func groupProblems(all []monitor.Problem, s *selection) (grouped []monitor.Problem) {
	index := map[cause]int{}
	for _, p := range all {
		c, shared := s.causeOf(&p)
		if i, seen := index[c]; seen {
			first := &grouped[i]
			first.Streams = max(first.Streams, 1) + max(p.Streams, 1)
			first.Since = min(first.Since, p.Since)
			continue
		}
		if shared {
			index[c] = len(grouped)
		}
		grouped = append(grouped, p)
	}
	return grouped
}

// mergeProblems joins the problems of all servers, and has each cause once.
func mergeProblems(reports []*Report, s *selection) []monitor.Problem {
	var lists [][]monitor.Problem
	streams := map[cause]int{}
	for _, r := range reports {
		lists = append(lists, r.Problems)
		for _, p := range r.Problems {
			c, shared := s.causeOf(&p)
			switch n := max(p.Streams, 1); {
			case !shared:
			case c.kind == monitor.ProblemNoQuorum:
				streams[c] += n // only a stream's leader lists it
			case c.kind == monitor.ProblemNoLeader:
				streams[c] = max(streams[c], n, distinctStreams(reports, c.set()))
			default:
				streams[c] = max(streams[c], n) // each server that lists it knows all its streams
			}
		}
	}

	all := groupProblems(monitor.MergeProblems(lists...), s)
	for i := range all {
		if c, _ := s.causeOf(&all[i]); streams[c] > 1 {
			all[i].Streams = streams[c]
		}
	}
	return all
}

// selectProblems returns the first problems of a server, and the first that concern the page.
func selectProblems(all []monitor.Problem, s *selection) []monitor.Problem {
	var concerning, others []monitor.Problem
	for _, p := range all {
		if s.concerns(&p) {
			concerning = append(concerning, p)
		} else {
			others = append(others, p)
		}
	}
	concerning, _ = monitor.FirstProblems(concerning, problemsMax)
	others, _ = monitor.FirstProblems(others, problemsMax)
	return slices.Concat(concerning, others)
}

// concerns reports whether a problem is about the object of the page, a part of it, or what it is a part of.
func (s *selection) concerns(p *monitor.Problem) bool {
	if p.Session != "" && !within(s.Stream, mqtt.StreamName) {
		return false
	}
	// Dead letters are listed for their stream, but each subject belongs to the consumers that name it.
	if p.Kind == monitor.ProblemDeadLetters && s.Consumer != "" && clip(asJSON(p.Item)) != s.deadLetter {
		return false
	}

	related := func(page, problem string) bool { return problem == "" || within(page, asJSON(problem)) }
	return within(s.Server, p.Server) && within(s.Account, p.Account) && related(s.Stream, p.Stream) && related(s.Consumer, p.Consumer)
}

// silentProblem is the problem of a server that has a route, but has not answered the console in time.
func silentProblem(server string) monitor.Problem {
	return monitor.Problem{
		Server: server, About: server,
		What:   "the server is connected but sent no report, so its problems, its clients and the state of the streams that it leads are not shown",
		Remedy: "The server may be very busy or frozen, or the route to it may have just broken. Ask its own /healthz.",
	}
}
