// Package disks is the scenario in which the disk of one server, or of all, becomes slow or hangs, and later recovers.
//
// While one disk is bad, the clients of every server are served at the pace of the good ones, and all leaderships leave it and stay away.
// While all are slow, no leadership moves. health.go judges what the servers say of themselves, and has an operator act on it.
// In away.go a server is switched off instead, and has to catch up.
package disks

import (
	"encoding/json"
	"fmt"
	"time"

	"weir/sim/internal/invariant"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/progress"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "disks", PerMille: 20, Nodes: servers, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{
		Span:     35 * time.Second,
		Progress: []string{progress.NotServed, progress.LeaderChanged, "slow-leader", healthUntrue, notCaughtUp, fetchedTooMuch},
	},
}

const (
	servers = 3
	// stream takes the load. There are enough idle streams beside it that the balancing of leaders wants to give some back.
	stream, subject = "BUSY", "busy"
	idleStreams     = 5

	second = int64(time.Second)
	// settleTime is how long the servers may take to adapt to a change of a disk.
	settleTime = 15 * second
	// promptly is how long a request may take on good disks. Slow ones take longer for one sync.
	promptly = 150 * time.Millisecond
)

// The values of "fault".
const (
	oneSlow = iota
	allSlow
	logHangs
	storeHangs
	diskHangs
	away
)

// The values of "victim".
const (
	streamLeader = iota
	catalogLeader
	follower
)

// The values of "seconds". Leaders are balanced after a minute.
const briefSeconds, longSeconds = 25, 85

func draw(d *scenario.Draw) {
	d.Values["fault"] = keyed.Pick[int64](d.Rand, allSlow, oneSlow, logHangs, allSlow, oneSlow, storeHangs, diskHangs)
	d.Values["victim"] = keyed.Pick[int64](d.Rand, streamLeader, streamLeader, catalogLeader, follower)
	d.Values["delay_ms"] = int64(d.Rand.LogBetween(250, 1800))
	d.Values["seconds"] = briefSeconds
	if d.Values["fault"] == oneSlow && d.Rand.Chance(800) {
		d.Values["seconds"] = longSeconds
	}

	d.Plan.Node.CheckpointBytes = 2 << 10                          // keeps the store at work
	d.Plan.Cluster.LogTailBytes = keyed.Pick(d.Rand, 4<<10, 1<<20) // with the smaller, a hung follower needs a snapshot

	if d.Rand.Chance(200) {
		drawAway(d.Plan, d.Scenario, keyed.Pick[int64](d.Rand, limited, compressed, overwritten, startedOver))
	}
}

// OnlyLogHangs changes a plan of the scenario so that a log hangs, nothing else goes wrong, and its server needs a snapshot afterwards.
func OnlyLogHangs(p *plan.Plan, r *keyed.Rand) {
	s := p.Scenario(Row.Name)
	s.Faults, s.Values["fault"], s.Values["seconds"] = nil, keyed.Pick[int64](r, logHangs, diskHangs), briefSeconds
	p.Cluster.LogTailBytes = 4 << 10
}

// OnlyStoreHangs changes a plan of the scenario so that a store hangs while its log keeps up, and nothing else goes wrong.
func OnlyStoreHangs(p *plan.Plan, _ *keyed.Rand) {
	s := p.Scenario(Row.Name)
	s.Faults, s.Values["fault"], s.Values["seconds"] = nil, storeHangs, briefSeconds
}

// OnlySlow changes a plan of the scenario so that one disk is slow until leaders are balanced, and nothing else goes wrong.
func OnlySlow(p *plan.Plan, _ *keyed.Rand) {
	s := p.Scenario(Row.Name)
	s.Faults, s.Values["fault"], s.Values["seconds"] = nil, oneSlow, longSeconds
}

// run is the state of the scenario.
type run struct {
	*scenario.Env
	clients [servers]scenario.Client

	fault       int64
	victim      int   // -1 if all are slow
	from, until int64 // of the fault
	stopped     bool  // the operator has stopped a server
	done        bool
}

func start(e *scenario.Env) scenario.Running {
	if e.Values["fault"] == away {
		return startAway(e)
	}

	r := &run{Env: e, fault: e.Values["fault"]}
	for server := range r.clients {
		r.clients[server] = e.ConnectTo(server, "")
	}

	for i := range idleStreams {
		name := fmt.Sprint("IDLE", i)
		r.clients[0].Ask(creation(name, name, servers), func(*scenario.Answer) {})
	}
	r.clients[0].Ask(creation(stream, subject, servers), func(*scenario.Answer) { e.At(e.World.Now()+3*second, r.begin) })
	return scenario.Running{Done: func() bool { return r.done }}
}

func creation(name, subject string, replicas int) scenario.Request {
	config := fmt.Appendf(nil, `{"name":%q,"subjects":[%q],"num_replicas":%d}`, name, subject, replicas)
	return scenario.Request{Subject: "$JS.API.STREAM.CREATE." + name, Body: config}
}

// begin injects the fault and starts the judges.
func (r *run) begin() {
	r.from = r.World.Now()
	r.until = r.from + r.Values["seconds"]*second
	r.inject()
	r.BeginFaults()

	settled, end := r.from+settleTime, r.until+settleTime
	load := scenario.Request{Subject: subject, Body: make([]byte, 1<<10)}
	r.poll(r.from, r.until, func() { r.goodClient().Publish(load) })
	r.poll(r.from, end, r.judgeHealth)
	r.At(end, func() {
		r.judgeRecovery()
		r.done = true
	})

	if r.fault == allSlow {
		r.promise(r.goodClient(), progress.Promise{From: r.from, Until: end, Within: 10 * time.Second})
		return
	}

	if leader, _ := r.World.Invariants.StreamLeader(stream); leader == r.victim {
		r.promise(r.goodClient(), progress.Promise{From: r.from, Until: settled, Within: 12 * time.Second, Elections: 1})
	} else {
		r.promise(r.goodClient(), progress.Promise{From: r.from, Until: settled, Within: promptly})
	}
	for _, client := range r.clients {
		r.promise(client, progress.Promise{From: settled, Until: r.until, Within: promptly})
	}
	r.poll(settled, r.until, r.judgeLeaders)

	if r.fault != oneSlow {
		r.At(settled, r.createStreams)
		r.poll(settled, r.until, r.operate)
		r.At(r.until-second, r.judgeCatchingUp)
	}
}

// inject chooses the victim and makes its disk slow.
func (r *run) inject() {
	r.victim, _ = r.World.Invariants.StreamLeader(stream)
	switch r.Values["victim"] {
	case catalogLeader:
		r.victim = r.World.Invariants.Leader(invariant.CatalogGroup)
	case follower:
		r.victim = (r.victim + 1) % servers
	}

	s := world.Slowdown{From: r.from, Until: r.until, Calls: world.AllDiskCalls, Delay: time.Hour}
	switch r.fault {
	case oneSlow, allSlow:
		s.Delay = time.Duration(r.Values["delay_ms"]) * time.Millisecond
	case logHangs:
		s.Calls = world.LogSyncs
	case storeHangs:
		s.Calls = world.StoreReads | world.StoreWrites
	}

	if r.fault != allSlow {
		r.World.SlowDisk(r.victim, s)
		return
	}
	r.victim = -1
	for server := range servers {
		r.World.SlowDisk(server, s)
		s.Delay = s.Delay * 3 / 4 // slow disks are not equally slow
	}
}

// goodClient returns the client of a server other than the victim.
func (r *run) goodClient() scenario.Client { return r.clients[(r.victim+1)%servers] }

func (r *run) promise(client scenario.Client, p progress.Promise) {
	p.Stream, p.Subject = stream, subject
	progress.Watch(r.World, client, p)
}

// poll calls f twice a second during a period.
func (r *run) poll(from, until int64, f func()) {
	if from < until {
		r.At(from, func() {
			f()
			r.poll(from+second/2, until, f)
		})
	}
}

// judgeLeaders checks that the victim leads nothing, not even what is idle.
func (r *run) judgeLeaders() {
	const class = "slow-leader"
	if r.World.Invariants.Leader(invariant.CatalogGroup) == r.victim {
		r.Wrong(class, "%s leads the catalog, though the other disks are much faster", world.Name(r.victim))
	}
	for i := range idleStreams {
		name := fmt.Sprint("IDLE", i)
		if leader, term := r.World.Invariants.StreamLeader(name); term != 0 && leader == r.victim {
			r.Wrong(class, "%s leads %s, though the other disks are much faster", world.Name(r.victim), name)
		}
	}
}

// createStreams checks that new streams do not wait for the hung disk. They are so many that it would have its turn at each role.
func (r *run) createStreams() {
	for i := range 2 * servers {
		name := fmt.Sprint("NEW", i)
		request := creation(name, name, []int{1, servers}[i%2])
		request.Wait = 3 * second / 4

		r.goodClient().Once(request, func(a *scenario.Answer) {
			var result response.Result
			if a == nil || json.Unmarshal(a.Payload, &result) != nil || result.Error != nil {
				r.Wrong(progress.NotServed, "%s was not created within %v, though a majority is well", name, time.Duration(request.Wait))
			}
		})
	}
}
