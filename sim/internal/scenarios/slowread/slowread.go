// Package slowread is the scenario in which workers wait for messages on disks that read more slowly than the ack wait allows.
//
// The workers acknowledge within the ack wait. So each gets every message once, in order and as a first delivery, and none is given up.
// Random faults may use deliveries up, but each is still counted.
package slowread

import (
	"fmt"
	"slices"
	"time"

	"weir/linearizability/consumers"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "slow-reads", PerMille: 21, Nodes: 3, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 16 * time.Second, Progress: []string{sites.NoProgress, "delivery-used-up", "scenario-idle"}},
}

const (
	// workTime is what a worker needs of its ack wait, which is a second.
	workTime = 700 * time.Millisecond
	// slowTime is for how long the disks are slow.
	slowTime = 12 * time.Second
)

func draw(d *scenario.Draw) {
	r := d.Rand
	d.Plan.HealMillis = 1000
	d.Values["servers"] = keyed.Pick[int64](r, 1, 3)
	d.Values["messages"] = int64(r.LogBetween(1, 60))
	d.Values["batch"] = int64(r.LogBetween(1, 60))
	d.Values["max_deliver"] = int64(r.Between(1, 2))
	d.Values["read_ms"] = keyed.Pick[int64](r, 400, 1500, 4000, slowTime.Milliseconds())
	d.Values["step_down"] = int64(r.Between(0, 1))
}

// run is the scenario under way.
type run struct {
	*sites.Pair
	values  map[string]int64
	client  *sites.Client
	workers []*worker
	// jobs are the messages that are being worked on, the oldest first.
	jobs []job
	// firstReadEnds is the earliest time at which a message can come from the disk.
	firstReadEnds time.Duration
}

// worker is the client of one consumer.
type worker struct {
	name string
	// pulls is false for a push consumer.
	pulls bool
	// received is the highest sequence so far.
	received uint64
	seen     consumers.History
}

type job struct {
	ack  string
	ends time.Duration
}

func start(e *scenario.Env) scenario.Running {
	servers := int(max(e.Values["servers"], 1))
	r := &run{values: e.Values}
	r.Pair = sites.Start(e.World, sites.Config{
		Key: keyed.Key(e.Plan.Seed), HubServers: servers, EdgeServers: 1,
		Configure: func(_ int, c *engine.Config) {
			c.JetStream.CacheBytes, c.JetStream.CheckpointBytes, c.JetStream.BlockBytes = 1, 1<<10, 4<<10
		},
	}).For(e)
	r.client = r.Hub.Connect(0)
	if servers == 1 {
		r.ackDuringRead()
		r.leaveDuringRead()
	}
	r.fill(servers)

	delay := time.Duration(e.Values["read_ms"]) * time.Millisecond
	for server := range servers {
		r.Hub.SlowDisk(server, world.Slowdown{From: int64(r.Now()), Until: int64(r.Now() + slowTime), Calls: world.StoreReads, Delay: delay})
	}
	r.firstReadEnds = r.Now() + delay
	r.addWorkers()

	// A change of leader may lose a delivery or an ack that is under way. Two seconds into a long read there is none.
	if e.Values["step_down"] != 0 && servers > 1 && delay > 3*time.Second {
		r.workOneSecond()
		r.workOneSecond()
		r.client.API("$JS.API.STREAM.LEADER.STEPDOWN.JOBS", "", nil)
	}
	r.UnderFaults(r.finish)
	for _, w := range r.workers {
		r.CheckConsumer(&w.seen)
	}
	return r.Report()
}

// fill stores the jobs, and then enough to push them out of memory.
func (r *run) fill(replicas int) {
	r.client.API("$JS.API.STREAM.CREATE.JOBS", fmt.Sprintf(`{"name":"JOBS","subjects":["job","filler","dead"],"num_replicas":%d}`, replicas), nil)
	for _, to := range append(slices.Repeat([]string{"job"}, int(r.values["messages"])), slices.Repeat([]string{"filler"}, 8)...) {
		if !r.client.Request(to, make([]byte, 2000), 5*time.Second).Succeeded() {
			r.Fail(sites.NoProgress, "a publish has failed")
		}
		if to == "filler" {
			r.Sleep(time.Second) // only blocks that have been written are evicted
		}
	}
}

// addWorkers creates a consumer of each kind.
func (r *run) addWorkers() {
	r.client.Subscribe("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.>", "", func(m *sites.Message) {
		r.Fail("delivery-used-up", "a message was given up: %s", m.Payload)
	})

	r.addWorker("pull", `"ack_policy":"explicit"`)
	r.addWorker("all", `"ack_policy":"all"`)
	r.addWorker("backoff", `"ack_policy":"explicit","backoff":[1000000000]`)
	r.addWorker("letters", `"ack_policy":"explicit","metadata":{"weir.dead_letter_subject":"dead"}`)

	push := r.addWorker("push", `"ack_policy":"explicit","deliver_subject":"inbox.push"`)
	push.pulls = false
}

func (r *run) addWorker(name, fields string) *worker {
	const request = `{"stream_name":"JOBS","config":{"durable_name":%q,"filter_subject":"job","ack_wait":1000000000,"max_deliver":%d,%s}}`
	r.client.API("$JS.API.CONSUMER.CREATE.JOBS."+name, fmt.Sprintf(request, name, r.values["max_deliver"], fields), nil)

	w := &worker{name: name, pulls: true, seen: consumers.History{Name: name}}
	w.seen.MaxDeliver = int(r.values["max_deliver"])
	r.workers = append(r.workers, w)
	r.client.Subscribe("inbox."+name, "", func(m *sites.Message) { r.receive(w, m) })
	return w
}

func (r *run) receive(w *worker, m *sites.Message) {
	at, isMessage := response.ParseDelivery([]byte(m.Reply))
	if !isMessage {
		return
	}

	if r.Now() < r.firstReadEnds {
		r.Fail("scenario-idle", "message %d has come from memory, so the run shows nothing", at.StreamSeq)
	}

	w.seen.Deliveries = append(w.seen.Deliveries, at.Seen(0, int64(r.Now())))
	if at.StreamSeq != w.received+1 || at.Count != 1 {
		r.Fail("delivery-used-up", "worker %q expects the first delivery of message %d, and gets %s", w.name, w.received+1, m.Reply)
	}
	w.received = max(w.received, at.StreamSeq)
	r.jobs = append(r.jobs, job{m.Reply, r.Now() + workTime})
}

// workOneSecond sends a pull request for each worker, and acknowledges jobs until those have expired.
func (r *run) workOneSecond() {
	request := fmt.Appendf(nil, `{"batch":%d,"expires":1000000000}`, r.values["batch"])
	for _, w := range r.workers {
		if w.pulls {
			r.client.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.JOBS."+w.name, "inbox."+w.name, request)
		}
	}

	for range 20 {
		r.Sleep(time.Second / 20)
		for len(r.jobs) > 0 && r.jobs[0].ends <= r.Now() {
			r.client.Publish(r.jobs[0].ack, nil)
			r.jobs = r.jobs[1:]
		}
	}
}

// finish works until all messages are done.
func (r *run) finish() {
	messages := uint64(r.values["messages"])
	limit := r.Now() + slowTime + time.Duration(messages+10)*time.Second
	for _, w := range r.workers {
		for w.received < messages && !r.Failed() {
			r.workOneSecond()
			if r.Now() > limit {
				r.Fail(sites.NoProgress, "worker %q has got %d of %d messages", w.name, w.received, messages)
			}
		}
	}

	r.workOneSecond() // the last ack waits would end
}
