// Package workers is the scenario in which workers fetch stored jobs faster than the disks sync, so that leaders deliver on credit.
// Meanwhile the leader steps down, stops, loses its power or is cut off, or the consumers are paused and updated.
//
// The consumers keep the rules of linearizability/consumers, and a leader without a majority serves no request. Only a crash may delay jobs
// that nobody had asked for, and only those of a consumer that allows credit. Such a job comes before it expires. A step-down skips no
// consumer sequence. In the end, a worker has to keep up with a short stream (feed.go), and to lose nothing when the leader of a short
// stream crashes (reserved.go).
//
// Under random faults, the scenario does not cut the leader off itself, so it cannot tell when the leader lacks a majority. Package
// invariant still checks that a replaced leader serves no new request.
package workers

import (
	"encoding/json"
	"fmt"
	"time"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/spec/ident"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "workers", PerMille: 14, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 3 * time.Second, Progress: []string{"jobs-held-back"}},
}

const (
	stream      = "WORK"
	jobs        = 400
	millisecond = int64(time.Millisecond)
	second      = int64(time.Second)
	// ackWait outlasts a healthy commit on any disk of the scenario, so that only lost deliveries come again.
	ackWait = 3 * second
	// lifetime is when jobs expire, in the runs in which they do. The slowest workers need a third of that time.
	lifetime = 60 * second
	// cutOffMillis is how long a leader is cut off.
	cutOffMillis = 2500
)

// The cases.
const (
	updates = iota
	stops
	crashes
	stepDowns
	partitions
)

// How jobs expire.
const (
	never = iota
	byAge
	byTTL
)

func draw(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	d.Values["case"] = keyed.Pick[int64](r, updates, stops, crashes, crashes)
	if p.Nodes > 1 {
		d.Values["case"] = keyed.Pick[int64](r, updates, stops, crashes, crashes, stepDowns, stepDowns, partitions, partitions)
	}
	d.Values["after_jobs"] = int64(r.Between(jobs/5, jobs*3/4))
	d.Values["work_queue"] = int64(r.Below(2))
	p.Disk.SyncMinMicros = int64(r.LogBetween(2000, 15_000))
	p.Disk.SyncMeanMicros = p.Disk.SyncMinMicros / 2
	d.Values["expiry"] = keyed.Pick[int64](r, never, byAge, byTTL)
	drawReserved(d)
}

// run is the state of the scenario.
type run struct {
	*scenario.Env
	admin     scenario.Client
	rand      *keyed.Rand
	consumers []*consumer
	group     ident.Group // of the stream

	// leader is the server that led the stream when the work began, and disturbedAt when the case struck, or 0.
	leader      int
	disturbedAt int64
	done        bool
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, admin: e.Connect(""), rand: e.World.Key().Rand("workers")}
	retention := "limits"
	if r.Values["work_queue"] == 1 {
		retention = "workqueue"
	}

	// The first consumer has a single worker, at the leader.
	r.consumers = []*consumer{
		{name: "solo", ackPolicy: "explicit", maxAckPending: 1000, workers: 1},
		{name: "shared", ackPolicy: "explicit", maxAckPending: r.rand.LogBetween(8, 200), workers: r.rand.Between(2, 4),
			maxDeliver: int(r.Values["max_deliver"])},
		{name: "once", ackPolicy: "explicit", maxAckPending: 1000, maxDeliver: 1, workers: 1},
	}
	if retention == "limits" {
		r.consumers = append(r.consumers, &consumer{name: "cumulative", ackPolicy: "all", maxAckPending: 1000, workers: 1})
	}

	maxAge := int64(0)
	if r.expiry() == byAge {
		maxAge = lifetime
	}
	if r.expiry() != never {
		r.consumers = append(r.consumers, &consumer{name: "patient", ackPolicy: "explicit", maxAckPending: 1000, patient: true, workers: 1})
	}

	const format = `{"name":%q,"subjects":["%[1]s.*"],"retention":%q,"num_replicas":%d,"max_age":%d,"allow_msg_ttl":%t}`
	config := fmt.Sprintf(format, stream, retention, r.Plan.SafeReplicas(), maxAge, r.expiry() == byTTL)
	steps := []func(func()){r.requestStep("STREAM.CREATE."+stream, config)}
	for i, c := range r.consumers {
		c.run, c.firstJob, c.received = r, uint64(i*jobs+1), map[uint64]bool{}
		c.unseen = unseen{overtaken: map[uint64]overtaken{}, givenUp: map[uint64]bool{}}
		steps = append(steps, r.requestStep(c.creation("")), c.fill)
	}
	scenario.InTurn(append(steps, r.findLeader(stream)), func() {
		r.group = r.World.Invariants.Replica(r.leader, stream).Group()
		r.BeginFaults()
		for _, c := range r.consumers {
			c.startWorkers()
		}
		r.AfterFaults(func() { r.awaitDrained(0) })
	})
	return scenario.Running{Done: func() bool { return r.done }}
}

// expiry returns how the jobs expire. Random faults could keep the workers from their jobs until then.
func (r *run) expiry() int64 {
	if r.HasFaults() {
		return never
	}
	return r.Values["expiry"]
}

// answer holds the fields of the API's responses that the scenario reads.
type answer struct {
	response.Result
	Pending    uint64   `json:"num_pending"`
	AckPending uint64   `json:"num_ack_pending"`
	Delivered  position `json:"delivered"`
	AckFloor   position `json:"ack_floor"`
	Cluster    struct {
		Leader string `json:"leader"`
	} `json:"cluster"`
	State struct {
		LastSeq int `json:"last_seq"`
	} `json:"state"`
}

type position struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// request repeats a request to the API until it succeeds.
func (r *run) request(subject, body string, done func(*answer)) {
	r.admin.Ask(scenario.Request{Subject: "$JS.API." + subject, Body: []byte(body)}, func(a *scenario.Answer) {
		if result := new(answer); a != nil && json.Unmarshal(a.Payload, result) == nil && result.Error == nil {
			done(result)
		} else {
			r.admin.Later(func() { r.request(subject, body, done) })
		}
	})
}

func (r *run) requestStep(subject, body string) func(done func()) {
	return func(done func()) { r.request(subject, body, func(*answer) { done() }) }
}

func (r *run) findLeader(of string) func(done func()) {
	return func(done func()) {
		r.request("STREAM.INFO."+of, "", func(info *answer) {
			for server := range r.World.Machines() {
				if r.World.Name(server) == info.Cluster.Leader {
					r.leader = server
				}
			}
			done()
		})
	}
}

// disturb makes the case strike.
func (r *run) disturb() {
	r.disturbedAt = r.World.Now()
	fault := plan.Fault{Nodes: 1 << r.leader, DurMillis: 300}

	switch r.Values["case"] {
	case updates:
		for _, c := range r.consumers {
			pause := "CONSUMER.PAUSE." + stream + "." + c.name
			steps := []func(func()){r.requestStep(pause, `{"pause_until":"2200-01-01T00:00:00Z"}`), r.requestStep(pause, "{}")}
			steps = append(steps, r.requestStep(c.creation("updated")))
			if r.rand.Chance(500) {
				steps = steps[2:]
			}
			scenario.InTurn(steps, func() {})
		}
	case stepDowns:
		r.admin.Once(scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + stream}, func(*scenario.Answer) {})
	case stops:
		fault.Kind = plan.FaultStop
	case crashes:
		fault.Kind, fault.Disk = plan.FaultCrash, memfs.LoseAll.String()
	case partitions:
		fault.Kind, fault.DurMillis, fault.Hold = plan.FaultPartition, cutOffMillis, true
	}

	// The random faults reckon with no others, and could take a second server down.
	if fault.Kind != "" && !r.HasFaults() {
		r.World.Inject(fault)
	}
}

// cutOff reports whether disturb has kept the leader from the others from a time until now, which it never does under random faults.
func (r *run) cutOff(since int64) bool {
	struck := r.Values["case"] == partitions && r.disturbedAt != 0 && !r.HasFaults()
	return struck && since > r.disturbedAt && r.World.Now() < r.disturbedAt+(cutOffMillis-1)*millisecond
}

// awaitDrained judges the consumers from the i-th on, each once it has nothing left.
func (r *run) awaitDrained(i int) {
	if i == len(r.consumers) {
		r.runFeed(func() { runReserved(r) })
		return
	}

	c := r.consumers[i]
	r.request("CONSUMER.INFO."+stream+"."+c.name, "", func(info *answer) {
		if info.Pending+info.AckPending > 0 {
			r.At(r.World.Now()+300*millisecond, func() { r.awaitDrained(i) })
			return
		}
		c.drained = true
		// The last advisories may still be on their way.
		r.At(r.World.Now()+100*millisecond, func() {
			c.judge()
			r.awaitDrained(i + 1)
		})
	})
}
