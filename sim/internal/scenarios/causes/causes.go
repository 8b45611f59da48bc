// Package causes is a scenario that makes a publisher fail, for one cause after the other.
//
// Once the publisher has been refused or unanswered for ten seconds, the servers list a problem of the right kind about the right object.
// After the remedy it is served again, and they list none at all.
package causes

import (
	"fmt"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node"
	"weir/node/engine"
	"weir/node/monitor"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// Row is the scenario's entry in the table.
var Row = scenario.Row{
	Name: "causes", PerMille: 20, Alone: true, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 18 * time.Second, Progress: []string{"problem-hidden", "problem-fails-probe", "cause-harmless"}},
	Draw: func(d *scenario.Draw) {
		d.Script = d.Burst(2, 2)
		d.Plan.HealMillis = 60_000
		d.Plan.Node.ReserveBytes = 64 << 10
	},
}

const (
	second = int64(time.Second)
	// namedAfter is how long the publisher fails before the cause must be listed, and causeLasts how long each cause is in effect.
	namedAfter = 10 * second
	causeLasts = 25 * second
	// clearedWithin allows for the minute in which a limit that was reached stays listed.
	clearedWithin = 80 * second

	account      = "$G"
	payloadBytes = 8 << 10
)

// run is the state of the scenario, and of the cause that is in effect.
type run struct {
	*scenario.Env
	// serverBytes and accountBytes are the storage limits; -1 is none.
	serverBytes, accountBytes int64

	rand     *keyed.Rand
	stream   string
	replicas int
	// leader is the first server to lead the stream, and home that of the client. They differ in a cluster.
	leader, home int
	client       scenario.Client
	acks         scenario.Acks
}

// cause is a reason for publishes to fail.
type cause struct {
	// want has the kinds and objects of the problems that must be listed.
	want []monitor.Problem
	// healthy is set if /healthz must stay ok.
	healthy bool
	remedy  func()
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, serverBytes: -1, accountBytes: -1}
	e.World.Configure(func(_ int, c *node.Config) {
		limits := jsapi.Unlimited()
		limits.MaxStore = r.accountBytes
		c.Engine.Accounts = []engine.Account{{Name: account, JetStream: &limits}}
		c.Engine.JetStream.Limits.ServerMaxStore = max(r.serverBytes, 0)
	})

	return e.Run(r.story)
}

func (r *run) story() {
	for i, draw := range r.Steps {
		r.rand, r.stream = keyed.Key(draw).Rand("cause"), fmt.Sprint("CAUSE", i)
		r.createStream()

		c := r.strike()
		if i == 0 {
			// The random faults end before the remedy, which a paused server would miss.
			r.All(func() { r.endure(c) }, r.BeginFaults)
		} else {
			r.endure(c)
		}

		c.remedy()
		r.awaitClear()
	}
}

func (r *run) createStream() {
	servers := r.World.Machines()
	r.replicas = keyed.Pick(r.rand, 1, min(servers, 5))
	r.client, r.acks = r.Connect(""), scenario.Acks{}
	info := r.putStream("CREATE", "")
	for server := range servers {
		if info.Cluster != nil && r.World.Name(server) == info.Cluster.Leader {
			r.leader = server
		}
	}
	r.home = (r.leader + 1) % servers
	r.client = r.ConnectTo(r.home, "")
}

// putStream creates or updates the stream. options are JSON members, each after a comma.
func (r *run) putStream(verb, options string) *jsapi.StreamInfo {
	request := scenario.API("STREAM."+verb+"."+r.stream, `{"name":%q,"num_replicas":%d,"discard":"new"%s}`, r.stream, r.replicas, options)
	return scenario.Query[jsapi.StreamInfo](r.client, request)
}

// strike puts one of the causes into effect.
func (r *run) strike() cause {
	all := []func() cause{r.fillStream, r.fillAccount, r.fillServers, r.fillDisks, r.hangDisks}
	if r.World.Machines() > 1 {
		all = append(all, r.stopServers, r.stopServers)
	}
	return keyed.Pick(r.rand, all...)()
}

func (r *run) smallLimit() int64 { return int64(r.rand.Between(3*payloadBytes, 10*payloadBytes)) }

func (r *run) fillStream() cause {
	update := func(options string) { r.Go(func() { r.putStream("UPDATE", options) }) }
	update(keyed.Pick(r.rand, `,"max_msgs":3`, fmt.Sprint(`,"max_bytes":`, r.smallLimit())))
	return cause{
		want: []monitor.Problem{{Kind: monitor.ProblemStreamFull, Account: account, Stream: r.stream}}, healthy: true, remedy: func() { update("") },
	}
}

func (r *run) fillAccount() cause {
	return r.lower(&r.accountBytes, monitor.Problem{Kind: monitor.ProblemAccountFull, Account: account})
}

func (r *run) fillServers() cause {
	return r.lower(&r.serverBytes, r.ofLeader(monitor.ProblemServerFull))
}

func (r *run) lower(limit *int64, want monitor.Problem) cause {
	set := func(bytes int64) {
		*limit = bytes
		for server := range r.World.Machines() {
			r.World.Reload(server)
		}
	}
	set(r.smallLimit())
	return cause{want: []monitor.Problem{want}, healthy: true, remedy: func() { set(-1) }}
}

func (r *run) ofLeader(kind monitor.ProblemKind) monitor.Problem {
	return monitor.Problem{Kind: kind, Server: r.World.Name(r.leader)}
}

func (r *run) fillDisks() cause {
	r.World.FillDisks(1 << 30)
	return cause{want: []monitor.Problem{r.ofLeader(monitor.ProblemDiskFull)}, remedy: r.World.EmptyDisks}
}

// majority returns the leader and enough other servers to stop the stream. The client's own comes last.
func (r *run) majority() (servers []int) {
	for i := range r.replicas/2 + 1 {
		servers = append(servers, (r.leader+r.World.Machines()-i)%r.World.Machines())
	}
	return servers
}

func (r *run) hangDisks() cause {
	now := r.World.Now()
	for _, server := range r.majority() {
		r.World.SlowDisk(server, world.Slowdown{From: now, Until: now + causeLasts, Calls: world.AllDiskCalls, Delay: time.Hour})
	}
	return cause{want: []monitor.Problem{r.ofLeader(monitor.ProblemDiskStalled)}, remedy: func() {}}
}

func (r *run) stopServers() cause {
	want := []monitor.Problem{{Kind: monitor.ProblemNoLeader, Account: account, Stream: r.stream}}
	for _, server := range r.majority() {
		r.World.PowerOff(server, time.Duration(causeLasts))
		want = append(want, monitor.Problem{Kind: monitor.ProblemServerDown, Server: r.World.Name(server)})
	}
	return cause{want: want, remedy: func() {}}
}

// publish publishes once, and reports the outcome after a pause.
func (r *run) publish(pause time.Duration) (served bool) {
	answer := r.client.Request(scenario.Request{Subject: r.stream, Body: make([]byte, payloadBytes), Wait: second})
	served = r.acks.Stored(r.client, answer)
	if !served {
		pause = time.Second / 2
	}
	r.Sleep(pause)
	return served
}

// endure publishes while a cause lasts.
func (r *run) endure(c cause) {
	servedAt, end, judged := r.World.Now(), r.World.Now()+causeLasts, false
	for {
		served := r.publish(10 * time.Millisecond)
		now := r.World.Now()
		if now >= end {
			break
		}

		if served {
			servedAt = now
		} else if now-servedAt >= namedAfter {
			judged = true
			r.judge(c)
		}
	}

	if !judged {
		r.Wrong("cause-harmless", "the publisher has not failed for long, although %+v should hold", c.want)
	}
}

func (r *run) judge(c cause) {
	listed := r.World.Problems()
	for _, want := range c.want {
		names := func(p monitor.Problem) bool {
			return p.Kind == want.Kind && p.Server == want.Server && p.Account == want.Account && p.Stream == want.Stream && p.Remedy != ""
		}
		if !slices.ContainsFunc(listed, names) {
			r.Wrong("problem-hidden", "publishes to %s have failed for ten seconds, and %s is not among %+v", r.stream, want.Kind, listed)
		}
	}

	// The leadership of a replicated stream moves off a full server, and an election does fail the probe.
	if c.healthy && r.replicas == 1 {
		if health := r.World.Monitor(r.leader, "/healthz"); health.Status != 200 {
			r.Wrong("problem-fails-probe", "with %s, /healthz says %s", c.want[0].Kind, health.Body)
		}
	}
}

func (r *run) awaitClear() {
	limit := r.World.Now() + clearedWithin
	for {
		served := r.publish(5 * time.Second)
		listed := r.World.Problems()
		if served && len(listed) == 0 {
			return
		}
		if r.World.Now() > limit {
			r.Wrong("problem-stale", "long after the remedy the servers list %+v; the publisher is served: %v", listed, served)
			r.GiveUp()
		}
	}
}
