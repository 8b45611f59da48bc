// Package silence is a scenario in which one server of a hub or of its edge cluster falls silent, or in which their links are only thin.
//
// Some seconds after a server has fallen silent, the others serve every request across the link. A thin link is never given up.
package silence

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario's entry in the table.
var Row = scenario.Row{
	Name: "silence", PerMille: 13, Nodes: 3, Alone: true, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 25 * time.Second, Progress: []string{sites.NoProgress, "silent-server", "thin-link-closed"}},
	Draw:        func(d *scenario.Draw) { d.Values["case"] = int64(d.Rand.Below(cases)) },
}

// The cases.
const (
	edgeLosesPower = iota
	edgeLosesUplink
	edgeLosesRoutes
	hubLosesPower
	thinLinks
	cases
)

const (
	// recovery is how long a silent server may disturb the others.
	recovery = 25 * time.Second
	// probes is the number of requests of one kind. If a silent server attracts a share of them, some fail.
	probes = 20
)

// run is a hub and an edge of three servers. Each has a stream with the site's name, and the edge has a worker on every server.
type run struct {
	*sites.Pair
	rand *keyed.Rand
	// hiccup is an interruption that links must outlast.
	hiccup time.Duration
}

func start(e *scenario.Env) scenario.Running {
	r, which := &run{rand: e.World.Key().Rand("silence"), hiccup: 10 * time.Second}, int(e.Values["case"])
	config := sites.Config{
		Key: e.World.Key(), HubServers: keyed.Pick(r.rand, 1, 3), EdgeServers: 3,
		Shape: network.Shape{Delay: time.Duration(r.rand.LogBetween(1, 300)) * time.Millisecond},
	}
	if which == hubLosesPower {
		config.HubServers = 3
	}
	if which == thinLinks && r.rand.Chance(500) {
		r.hiccup = 0
		config.Configure = func(_ int, c *engine.Config) { c.Limits.PingIntervalNanos = int64(2 * time.Second) }
	}

	r.Pair = sites.Start(e.World, config).For(e)
	r.setUp()
	if which == thinLinks {
		r.UnderFaults(func() { r.crossThinLinks(config.Shape) })
	} else {
		r.loseServer(which)
	}
	return r.Report()
}

func (r *run) setUp() {
	for _, s := range []*sites.Site{r.Hub, r.Edge} {
		s.Connect(0).API("$JS.API.STREAM.CREATE."+s.Name, fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, s.Name, s.Machines()), nil)
	}
	for server := range r.Uplinks {
		worker := r.Edge.Connect(server)
		worker.Subscribe("work", "workers", func(m *sites.Message) { worker.Publish(m.Reply, []byte("{}")) })
	}
	r.Sleep(2 * time.Second)
}

// loseServer strikes a server, mostly one through which the hub reaches the streams of the edge, and probes from all others.
func (r *run) loseServer(which int) {
	r.probe(r.Hub, 0, "edge")
	edge := keyed.Pick(r.rand, r.busiest(), r.busiest(), r.rand.Below(len(r.Uplinks)))
	uplink, hub := r.Uplinks[edge], -1

	switch which {
	case edgeLosesPower:
		mute(slices.Concat(uplink.Up, uplink.Down)...)
		r.Edge.PowerOff(edge, time.Hour)
	case edgeLosesUplink:
		mute(keyed.Pick(r.rand, uplink.Up, uplink.Down, slices.Concat(uplink.Up, uplink.Down))...)
	case edgeLosesRoutes:
		r.Edge.Isolate(edge)
	case hubLosesPower:
		edge, hub = -1, uplink.Hub
		for _, u := range r.Uplinks {
			mute(u.Up[hub], u.Down[hub])
		}
		r.Hub.PowerOff(hub, time.Hour)
	}
	r.awaitRecovery((hub+1)%r.Hub.Machines(), (edge+1)%r.Edge.Machines())
	if which == edgeLosesUplink {
		r.Sleep(recovery) // if one direction still works, its receiver hears heartbeats until the sender has given up
	}

	for server := range r.Hub.Machines() {
		if server != hub {
			r.probe(r.Hub, server, "edge", "$JS.edge.API.STREAM.INFO.edge", "work")
		}
	}
	for server := range r.Edge.Machines() {
		if server != edge {
			r.probe(r.Edge, server, "hub")
		}
	}
}

// awaitRecovery gives the servers their time. Under random faults, a client on each side publishes across the link meanwhile.
func (r *run) awaitRecovery(hub, edge int) {
	if !r.HasFaults() {
		r.Sleep(recovery)
		return
	}

	const interval = time.Second / 5
	toEdge, toHub := r.publisher(r.Hub.Connect(hub), "edge"), r.publisher(r.Edge.Connect(edge), "hub")
	r.UnderFaults(func() {
		for range recovery / interval {
			toEdge()
			toHub()
			r.Sleep(interval)
		}
	})
}

// publisher returns a function that publishes once to a stream. Whichever links they take, no message gets two sequences and no two get one.
func (r *run) publisher(c *sites.Client, stream string) func() {
	taken := map[uint64]bool{}
	return func() {
		var stored uint64
		c.RequestAsync(stream, nil, func(m *sites.Message) {
			var ack struct{ Seq uint64 }
			if !m.Succeeded() || json.Unmarshal(m.Payload, &ack) != nil {
				return
			}
			if stored != 0 || taken[ack.Seq] {
				r.Fail("link-doubles", "a publish to the %s got sequence %d after %d; that was taken: %v", stream, ack.Seq, stored, taken[ack.Seq])
			}
			stored, taken[ack.Seq] = ack.Seq, true
		})
	}
}

func mute(lines ...*network.Line) {
	for _, line := range lines {
		line.Reshape(network.Shape{Silent: true})
	}
}

// busiest returns the server of the edge to which the hub has sent the most.
func (r *run) busiest() int {
	return slices.Index(r.Uplinks, slices.MaxFunc(r.Uplinks, func(a, b *world.Uplink) int {
		return int(a.Down[a.Hub].Carried() - b.Down[b.Hub].Carried())
	}))
}

// probe expects all requests from a server on each of the subjects to succeed.
func (r *run) probe(from *sites.Site, server int, subjects ...string) {
	c := from.Connect(server)
	r.Sleep(time.Second) // the answer may take another link, which has to learn of the inbox

	for _, subject := range subjects {
		served := 0
		for range probes {
			c.RequestAsync(subject, nil, func(m *sites.Message) {
				if m.Succeeded() {
					served++
				}
			})
		}
		if !r.Await(5*time.Second, func() bool { return served == probes }) {
			r.Fail("silent-server", "%d of %d requests on %s from node %d of the %s succeeded", served, probes, subject, server, from.Name)
		}
	}
}

// crossThinLinks sends one message that takes longer than any timeout, and interrupts the links for some seconds meanwhile.
func (r *run) crossThinLinks(shape network.Shape) {
	const seconds = 40
	from, to := r.Hub, r.Edge
	if r.rand.Chance(500) {
		from, to = to, from
	}
	shape.BytesPerSecond = int64(r.rand.LogBetween(1000, 20_000))
	r.Reshape(shape)

	var ack *sites.Message
	from.Connect(0).RequestAsync(to.Name, make([]byte, seconds*shape.BytesPerSecond), func(m *sites.Message) { ack = m })
	r.Sleep(time.Duration(r.rand.Below(seconds)) * time.Second)
	r.Reshape(network.Shape{Silent: true})
	r.Sleep(r.hiccup)
	r.Reshape(shape)
	r.Await(2*seconds*time.Second, func() bool { return ack != nil })

	reconnected := slices.ContainsFunc(r.Uplinks, func(u *world.Uplink) bool { return u.Connections > 1 })
	if reconnected || !ack.Succeeded() {
		r.Fail("thin-link-closed", "a publish to the %s at %d bytes/s got %q; a link was closed: %v", to.Name, shape.BytesPerSecond, ack, reconnected)
	}
}
