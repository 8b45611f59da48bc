// Package sites gives a scenario a hub and an edge of its own, joined by leaf links, and clients whose calls block.
//
// The scenario is straight-line code: virtual time passes inside Sleep, Await and the calls that wait for an answer. After the first
// failure no more time passes and all waiting ends at once, so that a scenario need not check each step.
package sites

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weir/node/engine"
	"weir/sim/internal/excuse"
	"weir/sim/internal/invariant"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/recorder"
	"weir/sim/world"
)

// setupTime is what servers without faults get to form their clusters, to connect, and to answer.
const setupTime = 30 * time.Second

// Config describes a Pair.
type Config struct {
	// Key keys all random draws of the sites.
	Key keyed.Key
	// HubServers and EdgeServers are at least 1.
	HubServers, EdgeServers int
	// Shape is that of each direction of every leaf link.
	Shape network.Shape
	// WithoutQueues sets world.Uplink.WithoutQueues for every leaf link.
	WithoutQueues bool
	// Configure, unless nil, changes the configuration of a server. Its JetStream domain names the site.
	Configure func(server int, c *engine.Config)
}

// Pair is two sites with the JetStream domains "hub" and "edge". StartLone and AddLeaf give it other shapes.
type Pair struct {
	Hub, Edge *Site
	// Uplinks holds the link of each server of the edge.
	Uplinks []*world.Uplink

	outer   *world.World
	sites   *world.Sites
	all     []*Site // in the order in which they were added
	failure *invariant.Violation
	faults  exposure
}

// Site is a single server or a cluster.
type Site struct {
	*world.World
	// Name is the JetStream domain.
	Name string

	pair     *Pair
	clients  clients
	recorder *recorder.Site
}

// Start returns a pair whose servers are linked and answer the JetStream API. Its events go into the trace of outer.
func Start(outer *world.World, c Config) *Pair {
	p := &Pair{outer: outer, sites: outer.NewSites(c.Key)}
	p.Hub = p.add(world.SiteConfig{Name: "hub", Servers: c.HubServers, Configure: c.Configure})
	p.Edge, p.Uplinks = p.AddLeaf(p.Hub, world.SiteConfig{Name: "edge", Servers: c.EdgeServers, Configure: c.Configure}, c.Shape)
	p.Hub.recorder.Linked, p.Edge.recorder.Linked = p.Edge.recorder, p.Hub.recorder
	for _, u := range p.Uplinks {
		u.WithoutQueues = c.WithoutQueues
	}

	p.Expect("the start of the servers", func() bool {
		unlinked := slices.ContainsFunc(p.Uplinks, func(u *world.Uplink) bool { return !u.Connected() })
		return !unlinked && p.Hub.Up() == c.HubServers
	})
	p.Hub.Connect(0).API("$JS.edge.API.STREAM.NAMES", "", nil)
	for server := range c.EdgeServers {
		p.Edge.Connect(server).API("$JS.hub.API.STREAM.NAMES", "", nil)
	}
	return p
}

// AddLeaf starts a site whose servers dial another site, and returns it with the link of each server. It does not wait for them.
func (p *Pair) AddLeaf(hub *Site, c world.SiteConfig, shape network.Shape) (leaf *Site, uplinks []*world.Uplink) {
	leaf = p.add(c)
	for server := range c.Servers {
		uplinks = append(uplinks, leaf.NewUplink(server, hub.World, shape))
	}
	return leaf, uplinks
}

func (p *Pair) add(c world.SiteConfig) *Site {
	s := &Site{Name: c.Name, pair: p}
	s.World = p.sites.Add(c, &s.clients)
	s.recorder = p.outer.Recorders.Add(c.Name, s.World, s.Invariants)
	p.all = append(p.all, s)
	return s
}

// EndHistory ends the history of a stream of the global account, because the scenario destroys messages that were acknowledged.
func (s *Site) EndHistory(stream string) { s.recorder.NoteLoss("$G", stream) }

// Reshape gives each direction of every leaf link the same shape.
func (p *Pair) Reshape(shape network.Shape) {
	for _, u := range p.Uplinks {
		for _, line := range slices.Concat(u.Up, u.Down) {
			line.Reshape(shape)
		}
	}
}

// Carried returns how many bytes have crossed the leaf links so far.
func (p *Pair) Carried() (toHub, toEdge int64) {
	for _, u := range p.Uplinks {
		for hub := range u.Up {
			toHub += u.Up[hub].Carried()
			toEdge += u.Down[hub].Carried()
		}
	}
	return toHub, toEdge
}

// Now returns the time since Start began.
func (p *Pair) Now() time.Duration { return time.Duration(p.sites.Now()) }

// Sleep lets time pass.
func (p *Pair) Sleep(d time.Duration) { p.Await(d, func() bool { return false }) }

// Await lets time pass until done, which must not wait itself, returns true. It reports whether that came within the limit.
func (p *Pair) Await(limit time.Duration, done func() bool) bool {
	end, over := p.Now()+limit, func() bool { return p.Failed() || done() }
	if p.faults.redialing {
		p.runUnderFaults(end, over)
	}
	p.sites.RunUntil(int64(end), over)
	return done()
}

// Expect awaits something that servers without faults do soon, and fails if it does not come.
func (p *Pair) Expect(what string, done func() bool) {
	if !p.Await(setupTime, done) {
		p.Fail(NoProgress, "%s has not come after %v", what, setupTime)
	}
}

// Fail records a broken promise, unless random faults excuse it. Only the first one is kept.
func (p *Pair) Fail(class, format string, args ...any) {
	goesOn := class != NoProgress && p.HasFaults() && p.faults.env.Excuses(class)
	if goesOn {
		p.faults.env.Trace.CountExcuse(excuse.ProgressDropped)
	} else if !p.Failed() {
		p.failure = &invariant.Violation{Class: class, Detail: fmt.Sprintf(format, args...), At: p.sites.Now()}
	}
}

// Failed reports whether there is a Failure. A loop that waits for a time has to end then.
func (p *Pair) Failed() bool { return p.Failure() != nil }

// Failure returns what was given to Fail, or a broken invariant of a site, or nil.
func (p *Pair) Failure() *invariant.Violation {
	failure := p.failure
	for _, s := range p.all {
		failure = cmp.Or(failure, s.Invariants.Violated())
	}
	return failure
}
