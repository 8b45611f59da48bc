// Package outages is the scenario in which workers cannot reach any leader of their stream for up to 45 seconds, while their connections
// last. The workers pull again only when a real client library would (worker.go).
//
// Each worker must go on within two seconds of the stream being served again, and must not get more messages than it has room for. Only a
// worker that overlooks two missed heartbeats may wait longer; see writeOffTime.
package outages

import (
	"fmt"
	"time"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario. Random faults replace the outage. They can break the workers' connections, so only the invariants are checked then.
var Row = scenario.Row{
	Name: "outages", PerMille: 21, Nodes: servers, Alone: true, Start: start,
	UnderFaults: scenario.UnderFaults{Span: randomFaultsTime, Progress: []string{sites.NoProgress, sleeps, overfull}},
	Draw: func(d *scenario.Draw) {
		d.Values["case"] = int64(d.Rand.Below(cases))
		d.Values["outage_ms"] = int64(d.Rand.LogBetween(2000, 45_000))
	},
}

// The classes of findings.
const (
	sleeps   = "outage-worker-sleeps"
	overfull = "outage-worker-overfull"
)

// The cases.
const (
	majorityKilled = iota
	ownServerCutOff
	onlyReplicaKilled
	onlyReplicaStopped
	cases
)

const (
	servers          = 3
	randomFaultsTime = 15 * time.Second
	// wakeBound is how long a worker may stay idle after a publish through its server has succeeded.
	wakeBound = 2 * time.Second
	// After two missed heartbeats, a server takes a silent worker for one that sleeps, and sends it nothing for one more heartbeat interval.
	// writeOffTime is the bound on that.
	writeOffTime = 10500 * time.Millisecond
	// tick is the interval at which workers look at their timers.
	tick = 20 * time.Millisecond
)

// run is a cluster with the stream S. All clients are on the server home.
type run struct {
	*sites.Pair
	rand         *keyed.Rand
	home, leader int
	publisher    *sites.Client
	workers      []*worker
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Pair: sites.StartLone(e.World, world.SiteConfig{Name: "n", Servers: servers}).For(e), rand: e.World.Key().Rand(e.Name)}
	which, lasts := int(e.Values["case"]), time.Duration(e.Values["outage_ms"])*time.Millisecond
	r.setUp(which)
	if r.Failed() {
		return r.Report()
	}

	// The outage finds the pull requests at any point between their heartbeats, and before their expiry.
	r.pass(time.Duration(r.rand.LogBetween(500, 30_000)) * time.Millisecond)
	if r.HasFaults() {
		r.UnderFaults(func() { r.pass(randomFaultsTime) })
		return r.Report()
	}
	r.strike(which, lasts)
	r.pass(lasts)

	r.awaitService()
	for range 3 * room {
		r.publisher.Publish("S", nil)
	}
	r.pass(wakeBound)
	r.checkWorkers(lasts)

	// The server has now dealt with all requests that have missed their heartbeats.
	r.pass(writeOffTime)
	r.checkWorkers(lasts)
	return r.Report()
}

func (r *run) checkWorkers(outage time.Duration) {
	for _, w := range r.workers {
		overlookedFor := r.Now() - w.heardAt - 2*w.heartbeat
		seemsAsleep := w.library == natsGoPolling && overlookedFor >= 0 && overlookedFor < min(max(w.heartbeat, wakeBound), writeOffTime)
		switch {
		case w.received > room:
			r.Fail(overfull, "%v has got %d messages after an outage of %v, and has room for %d", w, w.received, outage, room)
		case w.received == 0 && !seemsAsleep:
			r.Fail(sleeps, "%v is still idle after an outage of %v; its last status was %q", w, outage, w.lastStatus)
		}
	}
}

func (r *run) setUp(which int) {
	replicas := servers
	if which == onlyReplicaKilled || which == onlyReplicaStopped {
		replicas = 1
	}
	r.Sleep(time.Second) // a server admits clients only once it has recovered its disk
	r.Hub.Connect(0).API("$JS.API.STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, replicas), nil)
	r.Expect("a leader of the stream", func() bool {
		leader, term := r.Hub.Invariants.StreamLeader("S")
		r.leader = leader
		return term != 0
	})

	r.home = r.rand.Below(servers)
	if replicas == 1 && r.home == r.leader {
		r.home = (r.home + 1) % servers
	}
	r.publisher = r.Hub.Connect(r.home)
	shortest := 3 * time.Second
	if which == ownServerCutOff {
		// Until a silent route times out, a request and its replacement are both on their way to the leader, which may serve both.
		shortest = network.RouteTimeout + time.Second
	}
	for _, library := range []string{natsGo, natsJS, natsGoPolling} {
		for _, heartbeat := range []time.Duration{shortest + time.Duration(r.rand.Below(8))*time.Second, expiry / 2} {
			name := fmt.Sprint("W", len(r.workers))
			r.publisher.API("$JS.API.CONSUMER.CREATE.S."+name, fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q}}`, name), nil)
			r.workers = append(r.workers, &worker{run: r, library: library, consumer: name, heartbeat: heartbeat})
		}
	}
	for _, w := range r.workers {
		w.start()
	}
}

func (r *run) strike(which int, lasts time.Duration) {
	// A server suspends requests only once it knows of the outage, so it must not learn of that later than a real one.
	r.Hub.UseProductionRouteTimers()

	var fault plan.Fault
	switch which {
	case majorityKilled:
		fault = plan.Fault{Kind: plan.FaultCrash, Nodes: (1<<servers - 1) &^ (1 << r.home), Disk: memfs.LoseAll.String()}
	case ownServerCutOff:
		fault = plan.Fault{Kind: plan.FaultPartition, Nodes: 1 << r.home, On: plan.ShapeBoth}
	case onlyReplicaKilled:
		fault = plan.Fault{Kind: plan.FaultCrash, Nodes: 1 << r.leader, Disk: memfs.LoseAll.String()}
	case onlyReplicaStopped:
		fault = plan.Fault{Kind: plan.FaultStop, Nodes: 1 << r.leader}
	}
	fault.DurMillis = lasts.Milliseconds()
	r.Hub.Inject(fault)
}

// awaitService publishes until a message has been stored.
func (r *run) awaitService() {
	stored := false
	for end := r.Now() + time.Minute; !stored && r.Now() < end && !r.Failed(); {
		r.publisher.RequestAsync("S", nil, func(m *sites.Message) { stored = stored || m.Succeeded() })
		r.pass(5 * tick)
	}
	if !stored {
		r.Fail(sites.NoProgress, "no publish succeeds within a minute after the outage")
	}
}

// pass lets the workers work for a time.
func (r *run) pass(d time.Duration) {
	for end := r.Now() + d; r.Now() < end && !r.Failed(); {
		r.Sleep(tick)
		for _, w := range r.workers {
			w.checkHeartbeats()
		}
	}
}
