// Package application is the scenario that runs a user's question: its streams, clients and faults, on servers that behave as in production.
//
// It measures what the clients experience, and fails a run for a lost message or a stuck consumer. It sets no other bound on progress,
// because the user chooses the load and the faults. No seed draws it.
package application

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/question"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: plan.Application, Alone: true,
	Prepare: prepare,
	Start:   start,
}

// drainTime is how long workers may go on after the duration.
const drainTime = 2 * time.Minute

// run is a run of a question. Its times are those of the question's clock.
type run struct {
	*scenario.Env
	q      *question.Question
	answer question.Answer

	streams []*stream
	groups  []*group
	clients []*client
	servers []serverState
	// messages holds all that clients have tried to store. A payload begins with the position here.
	messages []*message
	// struck has the faults that found a target, and handoffs has the deliveries that the servers have recorded.
	struck   []period
	handoffs map[attempt]handoff
	// sending counts the publishers, writers and readers that have not finished, and calling those that wait for an answer.
	sending, calling int
	done             bool
}

func prepare(e *scenario.Env) {
	e.World.AsInProduction()
	// Each trial copies a log of production size, and most would fall into the set-up, which generated seeds try as well.
	e.World.SkipTrialCuts(true)
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, q: question.Of(e.Plan), servers: make([]serverState, e.World.Machines())}

	var setup []func(done func())
	for i := range r.q.Streams {
		s := &stream{Stream: &r.q.Streams[i], stored: map[uint64]storedCopy{}, newest: map[int]*message{}}
		r.streams = append(r.streams, s)
		setup = append(setup, func(done func()) { r.create("STREAM.CREATE."+s.StreamName(), s.Config(), done) })
	}
	for i := range r.q.Clients {
		c := &r.q.Clients[i]
		g := &group{Client: c, index: i, stream: r.streams[r.q.StreamIndex(c.Stream)]}
		r.groups = append(r.groups, g)
		if c.Kind == question.Consume {
			g.consumer = newConsumer("workers" + strconv.Itoa(i+1))
			g.stream.consumers = append(g.stream.consumers, g)
			setup = append(setup, func(done func()) {
				r.create("CONSUMER.CREATE."+c.Stream+"."+g.consumer.name, c.ConsumerConfig(g.consumer.name), done)
			})
		}
	}

	r.answer.Aimed = r.aims()
	r.watchStores()
	r.watchHandoffs()
	scenario.InTurn(setup, r.awaitService)
	return scenario.Running{Done: func() bool { return r.done }, ReadBack: func() { e.Await(r.readBack) }, Judge: r.judge, Seen: &r.answer}
}

// create repeats a request until it succeeds, because a cluster that is still forming lacks servers for replicas.
func (r *run) create(api string, body []byte, done func()) {
	if !r.World.Invariants.Founded() && r.q.Servers > 1 {
		r.Admin().Later(func() { r.create(api, body, done) })
		return
	}
	r.Admin().Ask(scenario.Request{Subject: "$JS.API." + api, Body: body}, func(a *scenario.Answer) {
		var result response.Result
		switch {
		case json.Unmarshal(a.Payload, &result) == nil && result.Error == nil:
			done()
		case r.World.Now() > int64(question.SetupTimeout):
			r.Wrong("invalid-plan", "the servers answer %s with %s", api, a.Payload)
		default:
			r.Admin().Later(func() { r.create(api, body, done) })
		}
	})
}

// awaitService sets the clock once every stream has all its replicas.
func (r *run) awaitService() {
	const timeToConnect = 2 * time.Second
	if r.World.Invariants.Unconverged() != "" {
		r.Admin().Later(r.awaitService)
		return
	}

	r.answer.Began = (time.Duration(r.World.Now()) + timeToConnect).Truncate(question.Setup) + question.Setup
	r.at(-timeToConnect, func() {
		// The streams and consumers of a real application are older than any unsafe_ack_before_sync.
		r.World.SyncLogs()
		r.World.SkipTrialCuts(false)
		for _, g := range r.groups {
			for n := range g.Count {
				r.connect(g, n)
			}
		}
		r.at(0, func() {
			r.tellReplicas()
			r.watchLeaders()
		})
		for i := range r.q.Faults {
			r.at(r.q.Faults[i].At, func() {
				// Faults that end at the same instant end first.
				r.after(0, func() { r.strike(&r.q.Faults[i]) })
			})
		}
		r.at(r.q.Duration, r.awaitEnd)
	})
}

// awaitEnd ends the run when the servers are back and the workers have finished.
func (r *run) awaitEnd() {
	recovering := false
	for i := range r.servers {
		recovering = recovering || !r.World.Responds(i) || r.servers[i].blocked > 0
	}
	working := r.now() < r.q.Duration+drainTime && slices.ContainsFunc(r.groups, r.hasWork)
	if r.sending > 0 || recovering || working {
		r.Admin().Later(r.awaitEnd)
		return
	}
	r.done = true
}

func (r *run) now() time.Duration              { return time.Duration(r.World.Now()) - r.answer.Began }
func (r *run) at(t time.Duration, f func())    { r.At(int64(r.answer.Began+t), f) }
func (r *run) after(d time.Duration, f func()) { r.at(r.now()+d, f) }

// timer calls a function later, unless the timer is stopped or set again, or the run ends.
type timer struct{ generation int }

func (t *timer) stop() { t.generation++ }

func (t *timer) set(r *run, d time.Duration, f func()) {
	t.stop()
	generation := t.generation
	r.after(d, func() {
		if t.generation == generation && !r.done {
			f()
		}
	})
}

// tell adds a line to the timeline.
func (r *run) tell(at time.Duration, who, format string, args ...any) *question.Moment {
	r.answer.Timeline = append(r.answer.Timeline, question.Moment{At: at, Who: who, What: fmt.Sprintf(format, args...)})
	return &r.answer.Timeline[len(r.answer.Timeline)-1]
}

func (r *run) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.answer.Notes, text) {
		r.answer.Notes = append(r.answer.Notes, text)
	}
}

// tellReplicas puts the servers of each stream on the timeline, unless all servers hold the stream.
func (r *run) tellReplicas() {
	for _, s := range r.streams {
		var holders []int
		for server := range r.servers {
			if r.World.Invariants.Replica(server, s.StreamName()) != nil {
				holders = append(holders, server)
			}
		}
		if len(holders) < len(r.servers) {
			r.tell(r.now(), s.Name, "is stored on %s", serverNames(holders))
		}
	}
}

// watchLeaders puts every new leader on the timeline.
func (r *run) watchLeaders() {
	if r.q.Servers == 1 || r.done {
		return
	}
	for _, s := range r.streams {
		if server, term := r.World.Invariants.StreamLeader(s.StreamName()); term > s.term {
			s.term = term
			r.tell(r.now(), serverNames([]int{server}), "leads %s", s.Name)
		}
	}
	r.after(5*time.Millisecond, r.watchLeaders)
}
