// Package uploads is the scenario in which clients upload objects through followers, faster than the routes carry them. The clients repeat
// publishes as nats.go does.
//
// Every put that succeeded must be readable. Without faults every put succeeds, and the stream keeps answering another client.
package uploads

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// Row is the scenario. Each step of its script begins a put.
var Row = scenario.Row{
	Name: "uploads", PerMille: 22, Nodes: servers, Alone: true, Draw: draw, Prepare: prepare, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 8 * time.Second, Progress: []string{"upload-failed", "upload-blocks-others"}},
}

const (
	servers   = 3
	uploaders = 4
	stream    = "OBJ_uploads"
	second    = int64(time.Second)
)

func draw(d *scenario.Draw) {
	r := d.Rand
	d.Script = d.Spread(r.Between(5, 8))
	d.EveryMillis = int64(r.LogBetween(20, 500))
	d.Values["route_bytes_per_second"] = int64(r.LogBetween(250_000, 1_000_000))
	d.Values["route_delay_ms"] = int64(r.LogBetween(1, 30))
	d.Values["replicas"] = keyed.Pick[int64](r, 1, 3)

	switch r.Below(3) {
	case 1:
		d.Values["replicas"] = 3
		d.Values["step_down_ms"] = int64(r.Between(1000, 4000))
	case 2:
		for at := r.Between(1500, 3000); at < 8000; at += r.Between(3000, 5000) {
			d.Plan.Faults = append(d.Plan.Faults, plan.Fault{
				AtMillis: int64(at), DurMillis: int64(r.Between(500, 2500)), Nodes: uint64(r.Between(1, 6)),
				Kind: keyed.Pick(r, plan.FaultSessions, plan.FaultStop, plan.FaultPause),
			})
		}
	}
}

// prepare gives the clients bounded buffers, so that a server can stop reading them. Theirs are the first numbers of the run.
func prepare(e *scenario.Env) {
	const others = 4 // clients of the workload itself, and the reader
	for client := range e.Plan.Clients + uploaders + others {
		e.World.ShapeClient(client, e.World.NewLine(network.Shape{}), e.World.NewLine(network.Shape{}))
	}
}

// run is the state of the scenario.
type run struct {
	*scenario.Env
	// reader makes all requests other than puts.
	reader       scenario.Client
	begun, ended int
	scriptEnded  bool
	succeeded    []*put
	done         bool
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, reader: e.Connect("")}
	r.create()
	return scenario.Running{Done: func() bool { return r.done }}
}

func (r *run) undisturbed() bool { return len(r.Plan.Faults) == 0 && r.Values["step_down_ms"] == 0 }

func (r *run) uploading() bool { return !r.scriptEnded || r.ended < r.begun }

// successful reports whether an answer is a response of JetStream without an error.
func successful(a *scenario.Answer) bool {
	var result response.Result
	return a != nil && json.Unmarshal(a.Payload, &result) == nil && result.Error == nil
}

func (r *run) create() {
	config := fmt.Appendf(nil, `{"name":%q,"subjects":["$O.uploads.>","parts.>"],"allow_direct":true,"num_replicas":%d}`, stream, r.Values["replicas"])
	r.reader.Ask(scenario.Request{Subject: "$JS.API.STREAM.CREATE." + stream, Body: config}, func(a *scenario.Answer) {
		if successful(a) {
			r.upload()
		} else {
			r.reader.Later(r.create)
		}
	})
}

func (r *run) upload() {
	r.World.ShapeRoutes(network.Shape{
		BytesPerSecond: r.Values["route_bytes_per_second"], Delay: time.Duration(r.Values["route_delay_ms"]) * time.Millisecond,
	})

	// All uploaders but one share the route of one follower.
	leader, _ := r.World.Invariants.StreamLeader(stream)
	clients := []scenario.Client{r.ConnectTo((leader+2)%servers, "")}
	for len(clients) < uploaders {
		clients = append(clients, r.ConnectTo((leader+1)%servers, ""))
	}

	r.EachStep(func(random *keyed.Rand) {
		r.begun++
		p := drawPut(random, r.begun, clients[r.begun%uploaders])
		p.start(func(failure string) { r.putEnded(p, failure) })
	}, func() { r.scriptEnded = true })

	r.BeginFaults()
	r.stepDown()
	r.watch()
}

func (r *run) putEnded(p *put, failure string) {
	r.ended++
	switch {
	case failure == "":
		r.succeeded = append(r.succeeded, p)
	case r.undisturbed():
		r.Wrong("upload-failed", "the put to %s failed although the routes are only slow: %s", p.subject, failure)
	}
}

// stepDown keeps moving the leadership while there are uploads, if the plan says so.
func (r *run) stepDown() {
	every := r.Values["step_down_ms"] * int64(time.Millisecond)
	if every == 0 || !r.uploading() || r.reader.Steady() {
		return
	}

	r.At(r.World.Now()+every, func() {
		r.reader.Once(scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + stream}, func(*scenario.Answer) { r.stepDown() })
	})
}

// watch asks for the state of the stream until the uploads and the faults have ended, and then has the objects read back.
func (r *run) watch() {
	if !r.uploading() && r.reader.Steady() {
		r.World.ShapeRoutes(network.Shape{})
		r.AfterFaults(func() { r.readBack(0, 1) })
		return
	}

	r.reader.Once(scenario.Request{Subject: "$JS.API.STREAM.INFO." + stream, Wait: patience}, func(a *scenario.Answer) {
		if r.undisturbed() && !successful(a) {
			r.Wrong("upload-blocks-others", "another client could not get the state of %s during the uploads", stream)
		}
		r.At(r.World.Now()+second, r.watch)
	})
}

// readBack checks the objects in succeeded. The next chunk of the first one is looked for from a sequence on.
func (r *run) readBack(chunk int, from uint64) {
	if len(r.succeeded) == 0 {
		r.done = true
		return
	}

	const notFound = 404
	p := r.succeeded[0]
	get := scenario.Request{Subject: "$JS.API.DIRECT.GET." + stream, Body: fmt.Appendf(nil, `{"seq":%d,"next_by_subj":%q}`, from, p.subject)}
	r.reader.Ask(get, func(a *scenario.Answer) {
		seq, err := strconv.ParseUint(response.Field(a.Header, "Nats-Sequence"), 10, 64)
		switch {
		case a.Status == notFound && chunk == p.chunks:
			r.succeeded = r.succeeded[1:]
			r.readBack(0, 1)
		case a.Status != notFound && err != nil:
			r.reader.Later(func() { r.readBack(chunk, from) })
		case bytes.Equal(a.Payload, p.chunk(chunk)):
			r.readBack(chunk+1, seq+1)
		default:
			r.Wrong("upload-corrupt", "the put to %s succeeded, but chunk %d of %d reads %.16q", p.subject, chunk, p.chunks, a.Payload)
		}
	})
}
