package console

import (
	"fmt"
	"slices"

	"weir/node/monitor"
)

// A server words its report as if its own view were the whole truth: "n3 is down", or "ORDERS has no leader". This file corrects each report
// by what the other reports prove, before they are joined. Otherwise a page would advise replacing a server that is running.

// The kinds of problems that only the reports of several servers can show.
const (
	problemRouteBroken       monitor.ProblemKind = "route_broken"
	problemLeaderUnreachable monitor.ProblemKind = "leader_unreachable"
)

// BrokenRoute names two running servers of which at least one does not hear the other. The names are sorted.
type BrokenRoute [2]string

// reconcile corrects the reports, of which the first is this server's, and returns the broken routes.
func reconcile(reports []*Report, served leaders, s *selection) (broken []BrokenRoute) {
	for _, r := range reports {
		for _, name := range unheard(r.Problems) {
			route := BrokenRoute{min(r.Server.Name, name), max(r.Server.Name, name)}
			if reportOf(reports, name) != nil && !route.justCarriedAReport(reports) && !slices.Contains(broken, route) {
				broken = append(broken, route)
			}
		}
		r.acquitRunningServers(reports)
		r.acquitServedStreams(served, s)
		r.acquitCatalog(reports)
	}
	return broken
}

// justCarriedAReport reports whether the route works after all. A report can be a few seconds old, as when a frozen server has just resumed.
func (b BrokenRoute) justCarriedAReport(reports []*Report) bool {
	own := slices.Index(b[:], reports[0].Server.Name)
	return own >= 0 && reportOf(reports, b[1-own]).way.beyond == ""
}

func (b BrokenRoute) problem() monitor.Problem {
	both := b[0] + " and " + b[1]
	return monitor.Problem{
		Kind: problemRouteBroken, Urgent: true, Item: both, About: "The route between " + both,
		What:   "both servers are running, but they do not hear each other",
		Remedy: "Check the network and the firewalls between the two servers, and read their logs. Both have their data, so keep them as they are.",
	}
}

// routeFirst replaces remedies that would give up the data of an unreachable server.
const routeFirst = "Repair the broken route first, because the servers at both of its ends are running and have their data."

// acquitRunningServers withdraws the claims that a server is down, if that server has sent a report.
func (r *Report) acquitRunningServers(reports []*Report) {
	listed := len(r.Problems)
	r.Problems = slices.DeleteFunc(r.Problems, func(p monitor.Problem) bool {
		return p.Kind == monitor.ProblemServerDown && reportOf(reports, p.Server) != nil
	})
	r.ProblemsTotal -= listed - len(r.Problems)

	for i := range r.Streams {
		followers := slices.Clone(r.Streams[i].Followers) // the inventory has them too
		for k, f := range followers {
			if f.Offline && reportOf(reports, f.Name) != nil {
				followers[k].Offline, followers[k].CutOff = false, true
			}
		}
		r.Streams[i].Followers = followers
	}
}

// acquitServedStreams turns the claims that a stream has no leader into the claim that this server does not reach the leader.
func (r *Report) acquitServedStreams(served leaders, s *selection) {
	for i := range r.Problems {
		p := &r.Problems[i]
		if !deniesService(p) {
			continue
		}
		c, _ := s.causeOf(p)
		acquitted := r.Sets.remove(c.set(), served)
		if leader := served[checksum(p.Account, p.Stream)]; leader != "" {
			r.blameOwnView(p, fmt.Sprintf("the stream %s is led by %s", p.Stream, leader))
		} else if p.Streams -= acquitted; p.Streams < 2 {
			p.Streams = 0
		}
	}

	// The leader describes and counts these streams.
	elsewhere := func(account, stream string) bool {
		leader := served[checksum(account, stream)]
		return leader != "" && leader != r.Server.Name
	}
	r.Streams = slices.DeleteFunc(r.Streams, func(row Stream) bool { return elsewhere(row.AccountID, row.Name) })
	r.unknownConsumers = slices.DeleteFunc(slices.Clone(r.unknownConsumers), func(c Consumer) bool { return elsewhere(c.AccountID, c.Stream) })
	r.Availability.Unreported -= r.Sets.remove(unreportedSet, served)
	n := r.Sets.remove(unservedSet, served)
	r.Unserved, r.StreamsTotal = r.Unserved-n, r.StreamsTotal-n
}

// acquitCatalog does the same for the catalog.
func (r *Report) acquitCatalog(reports []*Report) {
	leaderless := func(p monitor.Problem) bool { return p.Kind == monitor.ProblemNoLeader && p.Stream == "" }
	leads := func(other *Report) bool { return other != r && other.Server.LeadsCatalog }
	if i, leader := slices.IndexFunc(r.Problems, leaderless), slices.IndexFunc(reports, leads); i >= 0 && leader >= 0 {
		r.Problems[i].About = "The catalog of streams"
		r.blameOwnView(&r.Problems[i], "the catalog is led by "+reports[leader].Server.Name)
	}
}

// blameOwnView makes a problem of a whole Raft group one of this server. truth says who leads the group.
func (r *Report) blameOwnView(p *monitor.Problem, truth string) {
	name := r.Server.Name
	p.Kind, p.Server, p.About = problemLeaderUnreachable, name, p.About+" on "+name
	p.What = fmt.Sprintf("%s, but %s is not in touch with that leader", truth, name)
	p.Remedy = "The leader is running and has the data. Check the routes of " + name + ". If a server was paused, this passes within seconds."
}
