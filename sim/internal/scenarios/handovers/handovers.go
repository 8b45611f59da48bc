// Package handovers is the scenario in which a stream changes its leader although no server or route dies: the leader steps down, is
// paused for up to three seconds, or stops gracefully.
//
// Clients must not notice more than a delay. Each publish is stored once and in order, each pull request is answered without an error, and
// consumers go on within a second of a step-down, with the next consumer sequence.
package handovers

import (
	"encoding/json"
	"fmt"
	"time"

	"weir/model/meta"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
	"weir/spec/ident"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "handovers", PerMille: 18, Nodes: servers, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{
		Span: 8 * time.Second, Progress: []string{"publish-failed", "pull-unanswered", "consumer-stalled", "delivery-skipped"},
	},
}

const (
	servers     = 3
	stream      = "MOVING"
	millisecond = int64(time.Millisecond)
	second      = int64(time.Second)
	// patience is the default timeout of nats.go.
	patience = 5 * second
)

// The cases.
const (
	stepDowns = iota
	pauses
	stops // of the first server, which has no clients then
)

func draw(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	d.Values["case"] = keyed.Pick[int64](r, stepDowns, stepDowns, pauses, pauses, stops)
	d.Values["route_delay_ms"] = int64(r.LogBetween(1, 35))
	p.Disk.SyncMeanMicros = int64(r.LogBetween(200, 15_000))
	p.HealMillis, p.AnswerMillis = 14_000, patience/millisecond

	for _, at := range []int{r.Between(4000, 4500), r.Between(9500, 10_000)} {
		switch d.Values["case"] {
		case pauses:
			lasts, group := keyed.Pick(r, 3000, r.Between(500, 3000)), uint64(groupOf(p))
			p.Faults = append(p.Faults, plan.Fault{Kind: plan.FaultSuspend, Leads: group, AtMillis: int64(at), DurMillis: int64(lasts)})
		case stops:
			p.Faults = append(p.Faults, plan.Fault{Kind: plan.FaultStop, Nodes: 1, AtMillis: int64(at), DurMillis: 500})
		}
	}
}

// groupOf returns the Raft group of the scenario's stream, which is created after the streams of the plan.
func groupOf(p *plan.Plan) ident.Group { return meta.FirstGroup + ident.Group(len(p.Streams)) }

// run is the state of the scenario.
type run struct {
	*scenario.Env
	admin scenario.Client
	rand  *keyed.Rand
	// published and acknowledged count publishes, unanswered those and the pull requests that are under way.
	published, acknowledged, unanswered int
	done                                bool
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, admin: e.ConnectTo(servers-1, ""), rand: e.World.Key().Rand("handovers")}
	config := fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, stream, servers)
	r.request("STREAM.CREATE."+stream, config, func(response.Result) {
		r.World.ShapeRoutes(network.Shape{Delay: time.Duration(r.Values["route_delay_ms"]) * time.Millisecond})
		for server := range servers {
			if server > 0 || r.Values["case"] != stops {
				r.startClients(server)
			}
		}
		r.BeginFaults()
		r.At(r.World.Now()+second, r.moveLeader)
		r.At(r.Plan.HealMillis*millisecond, func() { r.AfterFaults(r.count) })
	})
	return scenario.Running{Done: func() bool { return r.done }}
}

func (r *run) over() bool { return r.World.Now() >= r.Plan.HealMillis*millisecond }

// after runs f after a random number of milliseconds, unless the run is over by then.
func (r *run) after(least, most int, f func()) {
	r.At(r.World.Now()+int64(r.rand.Between(least, most))*millisecond, func() {
		if !r.over() {
			f()
		}
	})
}

// resultOf parses an answer, which may be nil, and reports whether it is a response of JetStream without an error.
func resultOf(a *scenario.Answer) (result response.Result, ok bool) {
	ok = a != nil && json.Unmarshal(a.Payload, &result) == nil && result.Error == nil
	return result, ok
}

// request repeats a request to the API until it succeeds.
func (r *run) request(subject, body string, done func(response.Result)) {
	r.admin.Ask(scenario.Request{Subject: "$JS.API." + subject, Body: []byte(body)}, func(a *scenario.Answer) {
		if result, ok := resultOf(a); ok {
			done(result)
		} else {
			r.admin.Later(func() { r.request(subject, body, done) })
		}
	})
}

// moveLeader keeps asking the leader to step down: for anybody, or for the server that is going to stop.
func (r *run) moveLeader() {
	stepDown := scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + stream}
	switch r.Values["case"] {
	case pauses:
		return
	case stops:
		stepDown.Body = fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, world.Name(0))
	}
	r.admin.Once(stepDown, func(*scenario.Answer) { r.after(1000, 1500, r.moveLeader) })
}

// count ends the run once all is answered. The stream must hold each acknowledged message, and none twice.
func (r *run) count() {
	if r.unanswered > 0 {
		r.admin.Later(r.count)
		return
	}

	r.request("STREAM.INFO."+stream, "", func(info response.Result) {
		if stored := int(info.State.Messages); stored < r.acknowledged || stored > r.published {
			r.Wrong("publish-not-once", "%s holds %d messages after %d publishes and %d PubAcks", stream, stored, r.published, r.acknowledged)
		}
		r.done = true
	})
}
