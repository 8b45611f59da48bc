package rescue

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weir/model/jsapi"
)

// assessment is what a rescue would do to a cluster.
type assessment struct {
	*jsapi.RescuePlan
	// catalog is set if the catalog has lost its majority.
	catalog bool
	// giveUp are the servers that could never return.
	giveUp []jsapi.MissingServer

	// rescuable streams have lost their majority. lost streams have no replica, or would have none. waiting streams have replicas only on
	// servers that may return. short streams work, with too few replicas.
	rescuable, lost, waiting, short []jsapi.ImpairedStream
}

func assess(plan *jsapi.RescuePlan) *assessment {
	a := &assessment{RescuePlan: plan, catalog: 2*len(plan.Survivors) <= plan.Voters}
	if plan.Majority != nil {
		a.catalog = !*plan.Majority
	}
	slices.SortFunc(plan.Missing, func(x, y jsapi.MissingServer) int {
		return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.ID, y.ID))
	})
	slices.SortFunc(plan.Streams, func(x, y jsapi.ImpairedStream) int {
		return cmp.Or(cmp.Compare(x.Account, y.Account), cmp.Compare(x.Stream, y.Stream))
	})

	blocking := map[string]bool{}
	for _, s := range plan.Streams {
		if s.State != jsapi.NoMajority {
			continue
		}
		a.rescuable = append(a.rescuable, s)
		for _, id := range s.Missing {
			blocking[id] = true
		}
	}

	// The rescue of the catalog gives up every missing server, and that of a stream only the stream's own.
	mayReturn := map[string]bool{}
	for _, server := range plan.Missing {
		if blocking[server.ID] || a.catalog && !server.Gone {
			a.giveUp = append(a.giveUp, server)
		} else if !server.Gone {
			mayReturn[server.ID] = true
		}
	}

	for _, s := range plan.Streams {
		switch {
		case s.State == jsapi.FewReplicas:
			a.short = append(a.short, s)
		case s.State != jsapi.NoReplica:
		case slices.ContainsFunc(s.Missing, func(id string) bool { return mayReturn[id] }):
			a.waiting = append(a.waiting, s)
		default:
			a.lost = append(a.lost, s)
		}
	}
	return a
}

// remaining names the reachable servers that have the catalog, with or without a vote.
func (a *assessment) remaining() []string {
	return slices.Sorted(slices.Values(slices.Concat(a.Survivors, a.Standbys)))
}

// atRisk returns the waiting streams that have a replica on a server to give up. That replica may have their newest messages.
func (a *assessment) atRisk() []jsapi.ImpairedStream {
	return slices.DeleteFunc(slices.Clone(a.waiting), func(s jsapi.ImpairedStream) bool {
		return !slices.ContainsFunc(a.giveUp, func(server jsapi.MissingServer) bool { return slices.Contains(s.Missing, server.ID) })
	})
}

// needed reports whether anything has lost its majority and can be rescued.
func (a *assessment) needed() bool { return a.catalog || len(a.rescuable) > 0 }

// doubt returns why the assessment must not be acted on, or nil.
func (a *assessment) doubt() error {
	switch {
	case a.catalog:
		return nil // the servers compare their views before they rescue the catalog
	case !a.CatalogLeader:
		return fmt.Errorf("the catalog has no leader, although a majority of its servers is reachable (%s); "+
			"check their routes and their problems, and run this again", strings.Join(a.Survivors, ", "))
	case a.needed() && len(a.Disagreeing) > 0:
		return fmt.Errorf("the remaining servers do not all reach each other, or one does not answer; "+
			"check the routes and the problems of %s, and run this again", strings.Join(a.Disagreeing, ", "))
	}
	return nil
}

// streamKey identifies a stream in a cluster.
type streamKey struct{ account, name string }

func keyOf(s jsapi.ImpairedStream) streamKey { return streamKey{s.Account, s.Stream} }
