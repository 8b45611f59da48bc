package console

import (
	"slices"

	"weir/model/mqtt"
	"weir/node/monitor"
)

// problemsMax bounds the problems in a Report: once those of the page, and once all others.
const problemsMax = 20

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

	related := func(page, problem string) bool { return problem == "" || within(page, asJSON(problem)) }
	return within(s.Server, p.Server) && within(s.Account, p.Account) && related(s.Stream, p.Stream) && related(s.Consumer, p.Consumer)
}

// silentProblem is the one problem that only the console has.
func silentProblem(server string) monitor.Problem {
	return monitor.Problem{
		Server: server, About: server,
		What:   "the server is connected but sent no report, so its problems, its clients and the state of the streams that it leads are not shown",
		Remedy: "The server runs an earlier release, or is very busy. Ask its own /healthz.",
	}
}
