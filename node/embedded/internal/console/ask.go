package console

import (
	"encoding/json"
	"slices"
	"sync"

	"weir/node/monitor"
)

// way leads to the console of another server.
type way struct {
	route monitor.Route
	// beyond names the server to which the other end of the route passes the request on. It is empty if that end answers itself.
	beyond string
}

func waysOf(routes []monitor.Route) (ways []way) {
	for _, route := range routes {
		ways = append(ways, way{route: route})
	}
	return ways
}

// ask returns the report of the server at the end of each way, or nil in its place.
func (c *Console) ask(ways []way, s *selection) []*Report {
	answers := make([]*Report, len(ways))
	var asking sync.WaitGroup
	for i, w := range ways {
		asking.Go(func() { answers[i] = c.askOne(w, *s) })
	}
	asking.Wait()
	return answers
}

func (c *Console) askOne(w way, s selection) *Report {
	s.Beyond = w.beyond
	request, _ := json.Marshal(s) // strings and numbers
	r := &Report{way: w}
	// The previous release passes nothing on, and answers for itself.
	if json.Unmarshal(c.env.Ask(w.route.RemoteID, request), r) != nil || !within(w.beyond, r.Server.Name) {
		return nil
	}

	r.Server.Console = reachableAt(r.Server.Console, w.route.IP)
	if w.beyond != "" {
		r.Server.Console = "" // the address of the route is that of another server
	}
	return r
}

// passOn returns the answer of the server that a request names in Beyond, or nil.
func (c *Console) passOn(s selection) []byte {
	for _, route := range c.env.Source.Server().Routes {
		if route.RemoteName == s.Beyond {
			s.Beyond = ""
			request, _ := json.Marshal(s)
			return c.env.Ask(route.RemoteID, request)
		}
	}
	return nil
}

// askAll returns the reports of all other servers that answer, and notes in the selection which connected servers do not.
//
// To one server, a broken route looks the same as a server that is down. So a server that seems down is asked again through a server that
// still hears it. Only a report counts as proof that a server runs.
func (c *Console) askAll(s *selection) []*Report {
	routes := c.env.Source.Server().Routes
	answered := func(ways []way) []*Report {
		return slices.DeleteFunc(c.ask(ways, s), func(r *Report) bool { return r == nil })
	}
	reports := answered(waysOf(routes))

	var detours []way
	for _, name := range c.currentInventory().unheard {
		hears := func(r *Report) bool { return !slices.Contains(unheard(r.Problems), name) }
		if reportOf(reports, name) != nil {
			c.inventory.expire() // the server has resumed since
		} else if i := slices.IndexFunc(reports, hears); i >= 0 {
			detours = append(detours, way{reports[i].way.route, name})
		}
	}
	reports = append(reports, answered(detours)...)

	for _, route := range routes {
		if reportOf(reports, route.RemoteName) == nil {
			s.silent = append(s.silent, route.RemoteName)
		}
	}
	return reports
}

// unheard names the servers that the problems of one server call down.
func unheard(problems []monitor.Problem) (names []string) {
	for _, p := range problems {
		if p.Kind == monitor.ProblemServerDown {
			names = append(names, p.Server)
		}
	}
	return names
}

// reportOf returns the report of a server, or nil.
func reportOf(reports []*Report, server string) *Report {
	if i := slices.IndexFunc(reports, func(r *Report) bool { return r.Server.Name == server }); i >= 0 {
		return reports[i]
	}
	return nil
}
