package console

import (
	"cmp"
	"slices"

	"weir/node/monitor"
)

// state is the document that a page draws.
type state struct {
	// Self names the server that has answered.
	Self     string            `json:"self"`
	Cluster  string            `json:"cluster,omitempty"`
	Problems []monitor.Problem `json:"problems,omitempty"`
	// MoreProblems is the least number of problems that were left out. Several servers may have left out the same.
	MoreProblems int `json:"more_problems,omitempty"`
	// Concerning has the indexes of the problems that concern the object of the page.
	Concerning []int `json:"concerning,omitempty"`
	// Activities are changes that an operator has asked for, and that need no help.
	Activities []string `json:"activities,omitempty"`
	Servers    []Server `json:"servers"`
	Rows
	// Next selects the following page of a list.
	Next   *rank   `json:"next,omitempty"`
	Detail *Detail `json:"detail,omitempty"`
	Plots  []Plot  `json:"plots,omitempty"`

	Availability ClusterAvailability `json:"availability"`
}

// merge joins the reports of a cluster.
func merge(own *Report, others []*Report, s *selection) *state {
	reports := append([]*Report{own}, others...)
	all := &state{Self: own.Server.Name, Cluster: own.Cluster, Activities: activities(own.placement)}
	all.Availability.BrokenRoutes = reconcile(reports, servedStreams(reports), s)

	unserved := distinctStreams(reports, unservedSet)
	for _, r := range reports {
		all.Servers = append(all.Servers, r.Server)
		all.Plots = append(all.Plots, r.Plots...)
		all.addRows(r)
		unserved = max(unserved, r.Unserved)
		if r.PageRows > 0 {
			s.rows = min(s.rows, r.PageRows) // or the next page would skip rows of this server
		}

		// Only a leader, or a server with JetStream, knows limits and their use.
		if r.Detail != nil && (all.Detail == nil || len(r.Detail.Limits) > len(all.Detail.Limits)) {
			all.Detail = r.Detail
		}
	}
	all.StreamsTotal += unserved
	if s.View == consumerView && len(all.Consumers) > 0 {
		s.deadLetter = all.Consumers[0].DeadLetter
	}

	all.addAbsent(own.Members)
	all.addProblems(reports, s)
	all.addAvailability(reports, s)
	all.addUnknownConsumers(own.unknownConsumers, s)
	all.keepPage(s)
	all.markTroubledSessions()
	return all
}

// addRows adds the rows of one server. Several report an account, and a stream that has no leader or whose leader has just changed.
func (all *state) addRows(r *Report) {
	all.Consumers = append(all.Consumers, r.Consumers...)
	all.ConsumersTotal += r.ConsumersTotal
	all.Connections = append(all.Connections, r.Connections...)
	all.ConnectionsTotal += r.ConnectionsTotal
	all.Sessions = append(all.Sessions, r.Sessions...)
	all.SessionsTotal += r.SessionsTotal

	all.StreamsTotal += r.StreamsTotal - r.Unserved
	for _, row := range r.Streams {
		i := slices.IndexFunc(all.Streams, func(s Stream) bool { return s.AccountID == row.AccountID && s.Name == row.Name })
		if i < 0 {
			all.Streams = append(all.Streams, row)
		} else if row.Leader != "" {
			all.Streams[i] = row
		}
	}

	for _, row := range r.Accounts {
		if i := slices.IndexFunc(all.Accounts, func(a Account) bool { return a.ID == row.ID }); i >= 0 {
			all.Accounts[i].add(&row)
		} else {
			all.Accounts = append(all.Accounts, row)
		}
	}
	all.AccountsTotal = max(all.AccountsTotal, r.AccountsTotal, len(all.Accounts))
}

// addAbsent adds the members that sent no report.
func (all *state) addAbsent(members []monitor.ServerVersions) {
	for _, member := range members {
		if slices.ContainsFunc(all.Servers, func(s Server) bool { return s.Name == member.Name }) {
			continue
		}
		absent := Server{Name: member.Name, Release: member.Release, Status: "silent", FreeBytes: -1}
		if member.Offline {
			absent.Status = "down"
		}
		all.Servers = append(all.Servers, absent)
	}
	slices.SortFunc(all.Servers, func(a, b Server) int { return cmp.Compare(a.Name, b.Name) })
}

func (all *state) addProblems(reports []*Report, s *selection) {
	all.Problems = mergeProblems(reports, s)
	for _, r := range reports {
		if r.ProblemsTotal > len(r.Problems) {
			all.MoreProblems = max(all.MoreProblems, r.ProblemsTotal-len(all.Problems), 1)
		}
	}
	all.addBrokenRoutes()
	for _, server := range all.Servers {
		if server.Status == "silent" {
			all.Problems = append(all.Problems, silentProblem(server.Name))
		}
	}

	for i := range all.Problems {
		if s.concerns(&all.Problems[i]) {
			all.Concerning = append(all.Concerning, i)
		}
	}
}

// addBrokenRoutes lists the broken routes first, because they may be the cause of the other problems.
func (all *state) addBrokenRoutes() {
	var routes []monitor.Problem
	for _, route := range all.Availability.BrokenRoutes {
		routes = append(routes, route.problem())
	}
	for i := range all.Problems {
		if p := &all.Problems[i]; len(routes) > 0 && deniesService(p) {
			p.Remedy = routeFirst
		}
	}
	all.Problems = append(routes, all.Problems...)
}

// keepPage sorts the rows of all servers, and drops those beyond the page.
func (all *state) keepPage(s *selection) {
	next := map[view]*rank{}
	all.Streams, _, next[streamsView] = page(all.Streams, s)
	all.Consumers, _, next[consumersView] = page(all.Consumers, s)
	all.Accounts, _, next[accountsView] = page(all.Accounts, s)
	all.Connections, _, next[connectionsView] = page(all.Connections, s)
	all.Sessions, _, next[sessionsView] = page(all.Sessions, s)
	next[flowView], next[leafsView] = next[streamsView], next[connectionsView]
	all.Next = next[s.View]
}
