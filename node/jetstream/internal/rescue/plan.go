package rescue

import (
	"cmp"
	"encoding/json"
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// Before a rescue, the operator has to see which streams it saves and which are lost. The catalog tells that for a stream whose placement
// has converged. While replicas move, as they do after a server was removed or replaced, only the servers know who has the data, so they
// get the survey with which a rescue begins.

// planPageStreams is how many streams of the catalog one request examines.
const planPageStreams = 1024

// Plan describes the catalog and one page of the streams. It changes nothing, except that an idle leader without a majority steps down.
func (r *Rescuer) Plan(offset int, done func(*jsapi.RescuePlanResponse)) {
	response := &jsapi.RescuePlanResponse{}
	o := order{View: meta.View{Online: r.Cluster.Servers()}, Quorum: 1}
	if !r.describeCatalog(&response.RescuePlan, o.View.Online) {
		response.Error = jsapi.CodeClusterRescue.With("this server has no copy of the catalog; ask one that has kept its data")
		done(response)
		return
	}

	all := r.Groups.Catalog().All()
	page := all[min(max(offset, 0), len(all)):]
	if len(page) > planPageStreams {
		response.Next = len(all) - len(page) + planPageStreams
		page = page[:planPageStreams]
	}

	streams, open := make([]jsapi.ImpairedStream, len(page)), len(page)+1
	examined := func() {
		open--
		if open == 0 {
			response.Streams = slices.DeleteFunc(streams, func(s jsapi.ImpairedStream) bool { return s.State == "" })
			done(response)
		}
	}

	// A rescue refuses to go on if the servers disagree. But with a working catalog, the missing servers have been removed by then.
	precedesRemoval := response.CatalogLeader && len(response.Missing) > 0
	if precedesRemoval && response.Next == 0 {
		open++
		r.compareViews(o.View, &response.RescuePlan, examined)
	}
	for i, entry := range slices.Clone(page) {
		o.Group = entry.Group
		r.examine(entry, o, &streams[i], examined)
	}
	examined()
}

// describeCatalog fills in all but the streams. It returns false if this server cannot know the members of the cluster.
func (r *Rescuer) describeCatalog(plan *jsapi.RescuePlan, online []ident.Server) bool {
	g := r.Groups.Get(meta.Group)
	if g == nil || g.Replica == nil || g.Replica.Broken() != nil || !g.Replica.Joined() {
		return false
	}
	plan.CatalogLeader = r.Groups.Leader(meta.Group) != 0

	catalog := r.Groups.Catalog()
	known := catalog.Removed()
	for _, s := range catalog.Servers() {
		known = append(known, s.ID)
	}
	for _, m := range g.Replica.Members() {
		known = append(known, m.Server)
		if !m.Learner {
			plan.Voters++
		}
		switch {
		case m.Joining() || !slices.Contains(online, m.Server):
		case m.Learner:
			plan.Standbys = append(plan.Standbys, r.name(m.Server))
		default:
			plan.Survivors = append(plan.Survivors, r.name(m.Server))
		}
	}
	slices.Sort(plan.Survivors)
	slices.Sort(plan.Standbys)
	plan.Majority = new((&order{View: meta.View{Online: online}}).hasQuorum(g.Replica))

	slices.Sort(known)
	for _, id := range slices.Compact(known) {
		if slices.Contains(online, id) {
			continue
		}
		missing := jsapi.MissingServer{Name: r.name(id), ID: id.Short()}
		if s := catalog.Server(id); s != nil && s.Removed {
			missing.Removed = true
			missing.Gone = s.Lost || catalog.ServerNamed(s.Name) != nil
		}
		plan.Missing = append(plan.Missing, missing)
	}
	return true
}

// compareViews lists the online servers that do not confirm the view in plan.Disagreeing, and then calls done.
func (r *Rescuer) compareViews(view meta.View, plan *jsapi.RescuePlan, done func()) {
	open := len(view.Online)
	for _, server := range view.Online {
		r.query(server, order{Group: meta.Group, View: view, Quorum: 1}, surveyNanos, func(answer []byte) {
			var state report
			if json.Unmarshal(answer, &state) != nil || state.Objection == viewsDiffer {
				plan.Disagreeing = append(plan.Disagreeing, r.name(server))
			}

			open--
			if open == 0 {
				slices.Sort(plan.Disagreeing)
				done()
			}
		})
	}
}

// examine describes a stream in s, and then calls done. The state of a healthy stream stays empty.
func (r *Rescuer) examine(entry *meta.Stream, o order, s *jsapi.ImpairedStream, done func()) {
	*s = jsapi.ImpairedStream{Account: entry.Account, Stream: entry.Name, Replicas: entry.Config.Replicas}
	var reachable []ident.Server
	for i, holder := range slices.Concat(entry.Replicas, entry.Former) {
		if !slices.Contains(o.View.Online, holder.Server) {
			s.Missing = append(s.Missing, holder.Server.Short())
			continue
		}
		reachable = append(reachable, holder.Server)
		if i < len(entry.Replicas) {
			s.Reachable++
		}
	}
	if s.Reachable < s.Replicas {
		s.State = jsapi.FewReplicas
	}

	clearlyWorks := 2*len(s.Missing) < s.Replicas && r.Groups.Leader(entry.Group) != 0
	switch {
	case len(s.Missing) == 0:
	case len(reachable) == 0:
		s.State = jsapi.NoReplica
	case entry.IsConverged() && len(reachable) <= len(s.Missing):
		s.State = jsapi.NoMajority
	case !entry.IsConverged() && !clearlyWorks:
		r.surveyHolders(reachable, o, s, func() { r.listSurvivors(reachable, o, s, done) })
		return
	}
	r.listSurvivors(reachable, o, s, done)
}

// listSurvivors fills in s.Survivors if the stream needs a rescue, and then calls done.
func (r *Rescuer) listSurvivors(holders []ident.Server, o order, s *jsapi.ImpairedStream, done func()) {
	if s.State != jsapi.NoMajority {
		done()
		return
	}

	o.Describe = true
	open := len(holders)
	for _, server := range holders {
		r.query(server, o, confirmNanos, func(answer []byte) {
			var state report
			if json.Unmarshal(answer, &state) == nil && state.Replica != nil {
				state.Replica.Server = r.name(server)
				s.Survivors = append(s.Survivors, *state.Replica)
			}

			open--
			if open == 0 {
				slices.SortFunc(s.Survivors, func(a, b jsapi.SurvivingReplica) int { return cmp.Compare(a.Server, b.Server) })
				done()
			}
		})
	}
}

// describeReplica returns the end of this server's replica of a stream, or nil if none runs. g may be nil.
func describeReplica(g *multiraft.Group) *jsapi.SurvivingReplica {
	if g == nil || g.Stream == nil || g.Replica == nil || g.Health.Stopped() {
		return nil
	}
	state, logEnd := g.Stream.State(), g.Replica.Last().Index
	return &jsapi.SurvivingReplica{LastSeq: state.LastSeq, LastTime: state.LastTime, Unapplied: logEnd - min(g.Stream.Applied(), logEnd)}
}

// surveyHolders corrects the state of a stream by what the reachable servers of its placement say, and then calls done.
func (r *Rescuer) surveyHolders(holders []ident.Server, o order, s *jsapi.ImpairedStream, done func()) {
	open, led, empty := len(holders), false, true
	for _, server := range holders {
		r.query(server, o, surveyNanos, func(answer []byte) {
			var state report
			answered := json.Unmarshal(answer, &state) == nil
			led = led || state.Objection == leaderIsKnown
			empty = empty && answered && state.Objection == "" && (state.Index == 0 || state.Lost)

			open--
			if open > 0 {
				return
			}
			switch {
			case led:
			// A server that has just restarted also reports no log, so the number of missing replicas has to agree.
			case empty && len(s.Missing) >= s.Replicas:
				s.State = jsapi.NoReplica
			default:
				s.State = jsapi.NoMajority
			}
			done()
		})
	}
}
