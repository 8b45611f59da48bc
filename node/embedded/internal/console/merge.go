package console

import (
	"cmp"
	"slices"
)

// state is the document that the page draws.
type state struct {
	// Self names the server that has answered.
	Self     string    `json:"self"`
	Cluster  string    `json:"cluster,omitempty"`
	Problems []Problem `json:"problems,omitempty"`
	// Activities are changes that an operator has asked for, and that need no help.
	Activities []string `json:"activities,omitempty"`
	Servers    []Server `json:"servers"`
	Rows
}

// merge joins the reports of a cluster. A nil one stands for a server that did not answer.
func merge(own *Report, others []*Report, s selection) *state {
	all := &state{Self: own.Server.Name, Cluster: own.Cluster}
	lacking := map[string]int{}
	var problems []Problem
	for _, r := range append([]*Report{own}, others...) {
		if r == nil {
			continue
		}
		all.Servers = append(all.Servers, r.Server)
		problems = append(problems, r.Problems...)
		all.addRows(&r.Rows)
		for name, streams := range r.Lacking {
			lacking[name] += streams
		}
	}
	for _, member := range own.Members {
		if slices.ContainsFunc(all.Servers, func(s Server) bool { return s.Name == member.Name }) {
			continue
		}
		absent := Server{Name: member.Name, Release: member.Release, Status: "silent", FreeBytes: -1}
		problem := silentProblem(member.Name)
		if member.Offline {
			absent.Status = "down"
			problem = downProblem(member.Name, lacking[member.Name])
		}
		all.Servers = append(all.Servers, absent)
		all.Problems = append(all.Problems, problem)
	}
	// An absent server is often the cause of the other problems, so it comes first.
	all.Problems = append(all.Problems, problems...)
	all.addPlacement(own.placement)
	slices.SortStableFunc(all.Problems, func(a, b Problem) int { return trueFirst(a.Urgent, b.Urgent) })
	slices.SortFunc(all.Servers, func(a, b Server) int { return cmp.Compare(a.Name, b.Name) })
	all.keepFirst(s)
	return all
}

// addRows adds the rows of one server. Several report a stream that has no leader, or whose leader has just changed.
func (r *Rows) addRows(more *Rows) {
	r.StreamsTotal += more.StreamsTotal
	r.ConsumersTotal += more.ConsumersTotal
	r.Consumers = append(r.Consumers, more.Consumers...)
	for _, row := range more.Streams {
		i := slices.IndexFunc(r.Streams, func(s Stream) bool { return s.Account == row.Account && s.Name == row.Name })
		if i < 0 {
			r.Streams = append(r.Streams, row)
			continue
		}
		r.StreamsTotal--
		if row.Leader != "" {
			r.Streams[i] = row
		}
	}
}
