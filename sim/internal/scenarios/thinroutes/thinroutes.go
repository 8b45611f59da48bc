// Package thinroutes fills the thin or long routes of a healthy cluster with one kind of load.
//
// The load must get across in about the time that its bytes take, and cross each route about once. Meanwhile no stream may lose its leader,
// and a stream that has nothing to do with the load must serve its clients.
package thinroutes

import (
	"bytes"
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/progress"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "thin-routes", PerMille: 18, Nodes: servers, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{
		Span:     12 * time.Second,
		Progress: []string{progress.NotServed, progress.LeaderChanged, "route-underused", "sent-again"},
	},
}

const (
	servers = 3
	// The streams: one carries the load, the other only probes.
	loaded, bystander = "LOADED", "BYSTANDER"
	// loadBytes is the size of a load.
	loadBytes = 3 << 20
)

func draw(d *scenario.Draw) {
	d.Values["load"] = int64(d.Plan.Seed % uint64(len(loads)))
	d.Values["kbit"] = int64(d.Rand.LogBetween(1000, 6000))
	d.Values["delay_ms"] = keyed.Pick[int64](d.Rand, 0, 5, 40, 150)
	d.Values["message_bytes"] = keyed.Pick[int64](d.Rand, 16<<10, 128<<10, 1000<<10)

	d.Plan.Cluster.LogTailBytes = 16 << 20
	if loads[d.Values["load"]].compacts {
		d.Plan.Cluster.LogTailBytes = 64 << 10
	}
	if d.Rand.Between(1, 4) == 1 {
		d.Plan.Binaries = []string{plan.BinaryNew, plan.BinaryOld, plan.BinaryNew}
	}
}

// run is the scenario in progress.
type run struct {
	*scenario.Env
	shape    network.Shape
	payload  []byte
	messages int

	// The servers: leader leads the loaded stream, and outsider leads neither.
	leader, follower, outsider int
	clients                    [servers]scenario.Client

	judges   []*progress.Judge
	finished bool
}

func start(e *scenario.Env) scenario.Running {
	r := &run{
		Env:     e,
		shape:   network.Shape{BytesPerSecond: max(e.Values["kbit"], 1) * 125, Delay: time.Duration(e.Values["delay_ms"]) * time.Millisecond},
		payload: make([]byte, min(max(e.Values["message_bytes"], 1<<10), 1<<20)),
	}
	r.messages = loadBytes / len(r.payload)
	for i := range r.clients {
		r.clients[i] = e.ConnectTo(i, "")
	}

	load := loads[uint64(e.Values["load"])%uint64(len(loads))]
	scenario.InTurn([]func(func()){r.create(loaded), r.create(bystander), r.rest}, func() {
		r.castServers()
		load.start(r)
	})
	return scenario.Running{Done: func() bool { return r.finished }}
}

func (r *run) create(stream string) func(done func()) {
	return r.request("$JS.API.STREAM.CREATE."+stream, fmt.Appendf(nil, `{"name":%q,"subjects":["%[1]s"],"num_replicas":3}`, stream))
}

// request returns a step that repeats a request until it succeeds.
func (r *run) request(subject string, body []byte) func(done func()) {
	return func(done func()) {
		client := r.clients[r.leader]
		client.Ask(scenario.Request{Subject: subject, Body: body}, func(a *scenario.Answer) {
			if succeeded(a) {
				done()
			} else {
				client.Later(func() { r.request(subject, body)(done) })
			}
		})
	}
}

func succeeded(a *scenario.Answer) bool {
	return a.Status == 0 && !bytes.Contains(a.Payload, []byte(`"error"`))
}

func (r *run) after(d time.Duration, f func()) { r.At(r.World.Now()+int64(d), f) }

// rest lets the servers forget how fast their routes were.
func (r *run) rest(done func()) { r.after(3*time.Second, done) }

func (r *run) castServers() {
	r.leader, _ = r.World.Invariants.StreamLeader(loaded)
	r.follower, r.outsider = (r.leader+1)%servers, (r.leader+2)%servers
	if other, _ := r.World.Invariants.StreamLeader(bystander); other == r.outsider {
		r.follower, r.outsider = r.outsider, r.follower
	}
}

// transferTime returns how long bytes occupy a route.
func (r *run) transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(r.shape.BytesPerSecond)
}

// narrow makes the routes thin and starts the judges of progress. A probe may have to wait for so many bytes of the load.
func (r *run) narrow(bytesAhead int) {
	r.World.ShapeRoutes(r.shape)
	r.BeginFaults()

	within := 2*time.Second + 8*r.shape.Delay + r.transferTime(bytesAhead)
	client := r.ConnectTo(r.follower, "")
	r.judges = []*progress.Judge{
		progress.Watch(r.World, client, progress.Promise{Stream: loaded}),
		progress.Watch(r.World, client, progress.Promise{Stream: bystander, Subject: bystander, Within: within}),
	}
}

// await ends the scenario once the load has arrived. That may take as long as so many crossings of a route, one after the other.
func (r *run) await(what string, crossings int, arrived func() bool) {
	limit := 5*time.Second + r.transferTime(crossings*loadBytes*3/2)
	r.after(limit, func() {
		if !r.finished {
			r.Wrong("route-underused", "%s: %d bytes have not arrived after %v at %d kbit/s", what, loadBytes, limit, r.Values["kbit"])
			r.AfterFaults(func() { r.finish(what) })
		}
	})

	r.when(arrived, func() { r.finish(what) })
}

// when calls f as soon as a condition holds, unless the scenario ends first.
func (r *run) when(holds func() bool, f func()) {
	if r.finished {
		return
	}
	if holds() {
		f()
		return
	}
	r.after(20*time.Millisecond, func() { r.when(holds, f) })
}

func (r *run) finish(what string) {
	for _, to := range []int{r.follower, r.outsider} {
		if carried := r.World.Route(r.leader, to).Carried(); carried > loadBytes*3/2 {
			r.Wrong("sent-again", "%s: a route has carried %d bytes for a load of %d", what, carried, loadBytes)
		}
	}

	for _, j := range r.judges {
		j.Stop()
	}
	r.World.ShapeRoutes(network.Shape{})
	r.finished = true
}
