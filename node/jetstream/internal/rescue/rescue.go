// Package rescue continues a Raft group whose majority is permanently lost, at the request of an operator (META.RESCUE).
//
// The server that gets the request surveys all reachable servers. If they reach each other and none knows a leader, the one with the most
// recent log takes over: it stops counting the votes of the others (replica.Rescue), wins an election among the survivors, and removes the
// lost members through the log. So every entry that a survivor has committed is kept. An interrupted rescue can be repeated.
//
// The lost servers still are a majority of the old membership. A rescue therefore bans them from the cluster. That of a stream does so
// first, and only for servers that an operator has removed or replaced.
package rescue

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/api"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// Timeouts: for a leader without a majority to step down, for the two phases, and for ConfirmLost.
const (
	stepDownNanos = int64(5e9)
	surveyNanos   = stepDownNanos + int64(2e9)
	takeOverNanos = int64(30e9)
	confirmNanos  = int64(2e9)
)

// Cluster gives access to the other servers. Package api documents the methods.
type Cluster interface {
	Servers() []ident.Server
	Query(q *api.Query, done func(answer []byte))
}

// Rescuer executes one server's part of a rescue. It has no state of its own.
type Rescuer struct {
	Step    *step.Context
	Groups  *multiraft.Groups
	Awaits  *step.Awaits
	Cluster Cluster
}

// order is the body of api.QueryRescue. The answer is a report, or with TakeOver a jsapi.RescueResponse.
type order struct {
	Group    ident.Group `json:"group"`
	View     meta.View   `json:"view"` // Online are the survivors
	Quorum   int         `json:"quorum"`
	TakeOver bool        `json:"take_over,omitempty"`
	// Describe asks only for report.Replica.
	Describe bool `json:"describe,omitempty"`
}

// report is a server's answer to the survey.
type report struct {
	// Objection is why there must be no rescue, or "".
	Objection string `json:"objection,omitempty"`
	// Term and Index identify the last entry of its log. Votes is 1 for a voter. All are 0 without a replica.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	Votes int    `json:"votes"`
	// Standby is set for a member without a vote that has caught up once. It can take over like a voter.
	Standby bool `json:"standby,omitempty"`
	// Lost is set by the server that was to take over a stream whose only replica is gone; see multiraft.Groups.Lost.
	Lost bool `json:"lost,omitempty"`
	// Replica answers order.Describe. It is nil unless the server runs a replica of the stream.
	Replica *jsapi.SurvivingReplica `json:"replica,omitempty"`

	server ident.Server
}

// rank orders servers with equal logs by their fitness to take over. It is 0 for a server that cannot.
func (p *report) rank() int {
	if p.Standby {
		return 1
	}
	return 2 * p.Votes
}

func refusal(reason string) *jsapi.RescueResponse {
	return &jsapi.RescueResponse{Response: jsapi.Response{Error: jsapi.CodeClusterRescue.With(reason)}}
}

// Coordinate rescues a group if at least quorum of its voters and standbys are online in the view, and calls done with the outcome.
func (r *Rescuer) Coordinate(group ident.Group, view *meta.View, quorum int, done func(*jsapi.RescueResponse)) {
	o := order{Group: group, View: *view, Quorum: quorum}
	reports, open := make([]report, len(o.View.Online)), len(o.View.Online)
	for i, server := range o.View.Online {
		r.query(server, o, surveyNanos, func(answer []byte) {
			reports[i].server = server
			if json.Unmarshal(answer, &reports[i]) != nil {
				reports[i].Objection = fmt.Sprintf("server %s does not answer", r.name(server))
			}
			open--
			if open == 0 {
				r.appoint(o, reports, done)
			}
		})
	}
}

// ConfirmLost asks the server on which a stranded stream is placed whether it really has no usable copy.
func (r *Rescuer) ConfirmLost(entry *meta.Stream, done func(lost bool)) {
	o := order{Group: entry.Group, View: meta.View{Online: r.Cluster.Servers()}, Quorum: 1}
	r.query(entry.Replicas[0].Server, o, confirmNanos, func(answer []byte) {
		var state report
		done(json.Unmarshal(answer, &state) == nil && state.Lost)
	})
}

// appoint orders the server with the most recent log to take over. Ties go to the first voter, so concurrent requests agree.
func (r *Rescuer) appoint(o order, reports []report, done func(*jsapi.RescueResponse)) {
	if i := slices.IndexFunc(reports, func(p report) bool { return p.Objection != "" }); i >= 0 {
		done(refusal(reports[i].Objection))
		return
	}
	best := slices.MaxFunc(reports, func(a, b report) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(a.rank(), b.rank()))
	})
	switch {
	case best.Index == 0:
		done(refusal("raft: log is empty"))
	case best.rank() == 0:
		done(refusal(fmt.Sprintf("server %s has the most recent log but no vote; stop it to continue from an older log", r.name(best.server))))
	default:
		o.TakeOver = true
		r.query(best.server, o, takeOverNanos+surveyNanos, func(answer []byte) {
			response := new(jsapi.RescueResponse)
			if json.Unmarshal(answer, response) != nil {
				response = refusal(interrupted)
			}
			done(response)
		})
	}
}

func (r *Rescuer) query(server ident.Server, o order, wait int64, done func([]byte)) {
	r.Cluster.Query(&api.Query{Topic: api.QueryRescue, Server: server, Body: jsapi.AppendJSON(nil, o), WaitNanos: wait}, done)
}

func (r *Rescuer) name(id ident.Server) string {
	if s := r.Groups.Catalog().Server(id); s != nil {
		return s.Name
	}
	return id.Short()
}
