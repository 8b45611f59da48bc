// Package drains is the scenario of an endless deployment: workers on followers keep unsubscribing while deliveries are on their way to
// them, and others take their places. In each round the leader fails first, and then the cluster is left alone.
//
// Under any fault, the consumer keeps the rules of linearizability/consumers. A job that is published under a stable leader reaches a worker
// with its first delivery. Without max_deliver, every other job arrives in the end. late.go has the deliveries that are released too late.
package drains

import (
	"fmt"
	"strconv"
	"time"

	"weir/disk/memfs"
	"weir/linearizability/consumers"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario. Each step of its script is one round.
var Row = scenario.Row{Name: "drains", PerMille: 20, Epilogue: true, OwnServers: true, Draw: draw, Start: start}

// stranded is the class of the scenario's own findings.
const stranded = "drain-job-stranded"

const (
	rounds = 2
	// tick is the interval at which clients act.
	tick = 5 * time.Millisecond
	// faultsTime is how long the clients of a round work under faults, and stableTime how long they work afterwards.
	faultsTime = 2 * time.Second
	stableTime = 500 * time.Millisecond
	ackWait    = 2 * time.Second
	// patience limits the wait for the last jobs.
	patience = 5 * ackWait
)

func draw(d *scenario.Draw) {
	d.Values["servers"] = keyed.Pick[int64](d.Rand, 3, 3, 4)
	d.Values["route_delay_us"] = int64(d.Rand.LogBetween(1000, 10_000))
	for range rounds {
		d.Steps = append(d.Steps, d.Rand.Uint64()>>32)
	}
}

func start(e *scenario.Env) scenario.Running {
	pair := sites.StartLone(e.World, world.SiteConfig{Name: "hub", Servers: int(e.Values["servers"])}).For(e)
	pair.Hub.ShapeRoutes(network.Shape{Delay: time.Duration(e.Values["route_delay_us"]) * time.Microsecond})

	for number, step := range e.Steps {
		if !pair.Failed() {
			r := &round{Pair: pair, rand: keyed.Key(step).Rand(e.Name), stream: fmt.Sprint("S", number)}
			r.run()
		}
	}
	if pair.Failed() {
		return pair.Report()
	}

	overdue := newLateJob(pair, "OVERDUE", delay/2)
	overdue.delayOnRoute()
	overdue.checkSecondWorker()

	rewound := newLateJob(pair, "REWOUND", time.Hour)
	rewound.delayOnRoute()
	rewound.reset()
	rewound.checkSecondWorker()
	if pair.Failed() {
		return pair.Report()
	}

	smallCache := func(_ int, c *engine.Config) {
		c.JetStream.CacheBytes, c.JetStream.CheckpointBytes, c.JetStream.BlockBytes = 1, 1<<10, 4<<10
	}
	single := sites.StartLone(e.World, world.SiteConfig{Name: "single", Servers: 1, Configure: smallCache}).For(e)
	single.Sleep(10 * tick) // A single server takes clients only once it has recovered.
	unread := newLateJob(single, "UNREAD", time.Hour)
	unread.delayOnDisk()
	unread.reset()
	unread.checkSecondWorker()
	return single.Report()
}

// round is one stream with its consumer W.
type round struct {
	*sites.Pair
	rand       *keyed.Rand
	stream     string
	maxDeliver int
	// clients has a connection to each server, which the workers there share.
	clients []*sites.Client
	workers [3]worker
	inboxes int
	// stable says that the faults of the round are over.
	stable bool

	// jobs are indexed by their payload.
	jobs       []*job
	held       []heldJob
	deliveries []consumers.Delivery
}

type job struct {
	stored bool
	// stableTerm is the term of the stream in which the job was published, or 0 if faults were still to come.
	stableTerm uint64
	// counts has the delivery counts with which workers have got the job.
	counts map[uint64]bool
}

func (r *round) run() {
	r.connect()
	r.maxDeliver = keyed.Pick(r.rand, 1, -1, -1) // a consumer with one attempt gets no credit
	r.clients[0].API("$JS.API.STREAM.CREATE."+r.stream, fmt.Sprintf(`{"name":%q,"num_replicas":3}`, r.stream), nil)
	const consumer = `{"stream_name":%q,"config":{"durable_name":"W","ack_policy":"explicit","ack_wait":%d,"max_deliver":%d}}`
	r.clients[0].API("$JS.API.CONSUMER.CREATE."+r.stream+".W", fmt.Sprintf(consumer, r.stream, ackWait, r.maxDeliver), nil)

	for range r.rand.Between(1, 2) {
		r.work(r.millis(50, 400))
		r.strikeLeader()
	}
	r.work(faultsTime)
	for i := range r.workers {
		r.workers[i].drain()
	}
	r.Sleep(plan.RecoveryTime)

	r.connect()
	r.stable = true
	r.work(stableTime)
	for end := r.Now() + patience; r.Now() < end && !r.Failed() && r.firstStranded() >= 0; {
		r.step()
	}
	r.CheckConsumer(&consumers.History{Name: r.stream, Config: consumers.Config{MaxDeliver: r.maxDeliver}, Deliveries: r.deliveries})
	if number := r.firstStranded(); number >= 0 {
		r.Fail(stranded, "the first delivery of job %d of %s has reached no worker, and %d others have", number, r.stream, len(r.jobs[number].counts))
	}
}

func (r *round) connect() {
	r.clients = nil
	for server := range r.Hub.Machines() {
		r.clients = append(r.clients, r.Hub.Connect(server))
	}
}

func (r *round) millis(least, most int) time.Duration {
	return time.Duration(r.rand.Between(least, most)) * time.Millisecond
}

// work publishes jobs and lets the workers act, for a time.
func (r *round) work(d time.Duration) {
	for end := r.Now() + d; r.Now() < end && !r.Failed(); {
		switch {
		case r.rand.Chance(10):
			for range 60 { // credit needs a backlog
				r.publish()
			}
		case r.rand.Chance(400):
			r.publish()
		}
		r.step()
	}
}

func (r *round) publish() {
	j := &job{counts: map[uint64]bool{}}
	if r.stable {
		_, j.stableTerm = r.Hub.Invariants.StreamLeader(r.stream)
	}
	r.onFollower().RequestAsync(r.stream, []byte(strconv.Itoa(len(r.jobs))), func(m *sites.Message) { j.stored = m.Succeeded() })
	r.jobs = append(r.jobs, j)
}

// onFollower draws a connection to a server that does not lead the stream.
func (r *round) onFollower() *sites.Client {
	leader, _ := r.Hub.Invariants.StreamLeader(r.stream)
	return r.clients[(leader+r.rand.Between(1, len(r.clients)-1))%len(r.clients)]
}

func (r *round) strikeLeader() {
	leader, term := r.Hub.Invariants.StreamLeader(r.stream)
	if term == 0 {
		return
	}

	fault := plan.Fault{Nodes: 1 << leader, DurMillis: r.millis(200, 1800).Milliseconds()}
	switch r.rand.Below(6) {
	case 0:
		r.clients[leader].RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN."+r.stream, nil, func(*sites.Message) {})
	case 1:
		r.Hub.BreakRoutes(leader)
	case 2:
		fault.Kind = plan.FaultPause
		r.Hub.Inject(fault)
	case 3:
		fault.Kind, fault.On, fault.Hold = plan.FaultPartition, plan.ShapeBoth, true // its frames arrive late
		r.Hub.Inject(fault)
	default:
		fault.Kind, fault.Disk = plan.FaultCrash, memfs.LoseAll.String()
		r.Hub.Inject(fault)
	}
}

// noteDelivery records a delivery that a worker has got.
func (r *round) noteDelivery(payload []byte, d response.Delivery) {
	number, _ := strconv.Atoi(string(payload))
	r.jobs[number].counts[d.Count] = true
	r.deliveries = append(r.deliveries, d.Seen(0, int64(r.Now())))
}

// firstStranded returns the number of the first job that is still owed a delivery, or -1.
func (r *round) firstStranded() int {
	_, term := r.Hub.Invariants.StreamLeader(r.stream)
	for number, j := range r.jobs {
		// A delivery is given back only to the leader that has sent it.
		owedFirst := j.stableTerm != 0 && j.stableTerm == term && !j.counts[1]
		owedAny := j.stored && r.maxDeliver < 0 && len(j.counts) == 0
		if owedFirst || owedAny {
			return number
		}
	}
	return -1
}
