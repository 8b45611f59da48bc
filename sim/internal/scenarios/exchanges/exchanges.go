// Package exchanges is a scenario in which clients talk to healthy, idle servers and know each answer in advance.
//
// Under faults a checker has to accept many outcomes. And in a busy run, other traffic wakes a server that has forgotten to set a timer, so
// the bug does not show. This scenario therefore starts servers of its own, which have neither faults nor other clients. Each step draws an
// exchange, such as a series of pull requests, with random options. Every message and every status must then be exactly the expected one,
// and must arrive on time. Nothing else may arrive.
package exchanges

import (
	"encoding/json"
	"fmt"
	"time"

	"weir/model/consumer"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario's entry in the table. It is an epilogue, so that it changes nothing in the run before it.
var Row = scenario.Row{Name: "exchanges", PerMille: 600, Epilogue: true, AvoidsDamage: true, Draw: draw, Start: start}

// The classes of findings.
const (
	classWrong  = "exchange-wrong"
	classTiming = "exchange-timing"
)

// prompt is how long the servers may take for work that waits for no timer. That work takes a few milliseconds, and a tick of Raft has 100.
const prompt = 40 * time.Millisecond

// pendingBytes is the servers' max_pending. A client that stops reading is congested after a fraction of it.
const pendingBytes = 2 << 20

// exchange is a kind of step. The weights favour the exchanges that cover much for their cost.
type exchange struct {
	weight  int
	perform func(*run)
}

var exchanges = []exchange{
	{12, (*run).pulls},
	{2, (*run).pins},
	{4, (*run).redeliveries},
	{3, (*run).pushes},
	{1, (*run).largeDeliveries},
	{2, (*run).largePayloads},
	{4, (*run).fastBatches},
	{8, (*run).oddRequests},
	{4, (*run).reads},
	{2, (*run).counters},
}

func draw(d *scenario.Draw) {
	steps := 3
	if d.Plan.Nodes > 1 {
		steps = 5 // a cluster costs as much to start as three steps
	}
	for range steps {
		d.Steps = append(d.Steps, d.Rand.Uint64()>>32)
	}
}

// object is a JSON object.
type object = map[string]any

// run is the servers, and the state of the current exchange.
type run struct {
	*sites.Pair
	// clients has one client for each server.
	clients []*sites.Client
	// connections counts the clients so far. names counts the names of streams, consumers and inboxes.
	connections, names int

	rand    *keyed.Rand
	streams []*stream
	inboxes []*inbox
}

func start(e *scenario.Env) scenario.Running {
	r := newRun(e)
	for _, step := range e.Steps {
		r.rand = keyed.Key(step).Rand(e.Name)
		r.drawExchange().perform(r)
		r.conclude()
	}
	r.expectRest()
	return r.Report()
}

// newRun starts one server or three, as the plan has, and waits until they answer.
func newRun(e *scenario.Env) *run {
	servers := e.Plan.SafeReplicas()
	config := world.SiteConfig{Name: e.Name, Servers: servers, SegmentBytes: 32 << 10, Configure: drawSettings(e.World.Key().Rand(e.Name))}
	r := &run{Pair: sites.StartLone(e.World, config).For(e)}
	r.Sleep(prompt) // a server admits clients only once it has recovered its disk
	for server := range servers {
		r.clients = append(r.clients, r.connect(server))
		r.clients[server].API("$JS.API.STREAM.NAMES", "", nil)
	}
	return r
}

// drawSettings makes some servers read their messages from disk, and some divide their work into small parts.
func drawSettings(r *keyed.Rand) func(int, *engine.Config) {
	readsFromDisk := r.Chance(400)
	scale := keyed.Pick[consumer.Scale](r, 0, 0, 12, plan.ScaleHighest)
	slice := keyed.Pick(r, 0, 0, 2, 16)
	return func(_ int, c *engine.Config) {
		c.Limits.PendingBytes = pendingBytes
		c.JetStream.Scale, c.JetStream.Slices.Budget = scale, slice
		if readsFromDisk {
			c.JetStream.CacheBytes, c.JetStream.CheckpointBytes, c.JetStream.BlockBytes = 1, 1<<10, 4<<10
		}
	}
}

func (r *run) drawExchange() (drawn exchange) {
	total := 0
	for _, x := range exchanges {
		total += x.weight
		if r.rand.Below(total) < x.weight {
			drawn = x
		}
	}
	return drawn
}

func (r *run) connect(server int) *sites.Client {
	r.connections++
	return r.Hub.Connect(server)
}

// anyClient draws a client, so that requests reach the leader directly in some cases and through another server in others.
func (r *run) anyClient() *sites.Client { return keyed.Pick(r.rand, r.clients...) }

func (r *run) newName(prefix string) string {
	r.names++
	return fmt.Sprint(prefix, r.names)
}

// sleepUntil lets time pass until a moment of Now.
func (r *run) sleepUntil(at time.Duration) { r.Sleep(max(at-r.Now(), 0)) }

// expectEqual compares the printed forms of two values.
func (r *run) expectEqual(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.Fail(classWrong, "%s: got %+v, want %+v", what, got, want)
	}
}

// request returns the answer to a request, which has to be prompt. After a failure the answer is empty.
func (r *run) request(subject string, body []byte) *sites.Message {
	return r.requestWithin(prompt, subject, body)
}

func (r *run) requestWithin(limit time.Duration, subject string, body []byte) *sites.Message {
	answer := r.anyClient().Request(subject, body, limit)
	if answer == nil {
		r.Fail(classTiming, "%s %s has no answer after %v", subject, body, limit)
		return &sites.Message{}
	}
	return answer
}

// api makes a request that has to succeed, and decodes its response into result unless that is nil.
func (r *run) api(subject string, body object, result any) {
	r.apiWithin(prompt, subject, body, result)
}

func (r *run) apiWithin(limit time.Duration, subject string, body object, result any) {
	answer := r.requestWithin(limit, "$JS.API."+subject, encode(body))
	if !answer.Succeeded() || result != nil && json.Unmarshal(answer.Payload, result) != nil {
		r.Fail(classWrong, "%s %s is answered with %s", subject, encode(body), answer)
	}
}

// encode returns the body of a request, which is empty for nil.
func encode(body object) []byte {
	if body == nil {
		return nil
	}
	data, err := json.Marshal(body)
	if err != nil {
		panic("exchanges: a request cannot be encoded: " + err.Error())
	}
	return data
}

// conclude checks that an exchange has had no further effects.
func (r *run) conclude() {
	r.Sleep(prompt)
	for _, in := range r.inboxes {
		in.expectEmpty()
		in.close()
	}
	r.inboxes = nil

	for _, s := range r.streams {
		s.expectSameLeader()
	}
	r.expectUsage()
}

// expectUsage compares the usage of the account with the sum over its streams.
func (r *run) expectUsage() {
	type usage struct{ Memory, Storage, Streams, Consumers uint64 }
	var got, want usage
	for _, s := range r.streams {
		state := s.info().State
		want.Streams++
		want.Consumers += state.Consumers
		if s.config["storage"] == "memory" {
			want.Memory += state.Bytes * uint64(s.replicas)
		} else {
			want.Storage += state.Bytes * uint64(s.replicas)
		}
	}
	r.api("INFO", nil, &got)
	r.expectEqual("the usage of the account", got, want)
}

// expectRest checks that the servers become idle, and keep nothing that they do not need.
func (r *run) expectRest() {
	const restTime = 5 * time.Second
	for _, s := range r.streams {
		if !r.Await(restTime, s.atRest) {
			r.Fail(classTiming, "the replicas of %s still exchange heartbeats %v after its last request", s.name, restTime)
		}
	}
	r.Await(restTime, r.Hub.Idle)
	if r.Failed() {
		return
	}
	if left := r.Hub.Residue(); left != "" {
		r.Fail("residue", "%s", left)
	}
}
