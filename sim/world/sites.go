package world

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"weir/node/engine"
	"weir/node/mqtt"
	"weir/sim/internal/invariant"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/transport/wire"
)

// SiteConfig describes a single server or a cluster.
type SiteConfig struct {
	// Name is the name of the cluster and of its JetStream domain.
	Name    string
	Servers int
	// Spares are further machines, which the owner may start.
	Spares int
	// Routes, unless nil, are the servers that each server dials; see plan.Cluster.
	Routes [][]int
	// SegmentBytes is the size of the segments of the log; 0 is a megabyte.
	SegmentBytes int
	// Buggify names the buggify sites that are on for the whole life of the servers.
	Buggify []string
	// Configure, unless nil, changes the configuration of a server each time it starts.
	Configure func(server int, c *engine.Config)
}

// Sites are worlds that share one virtual time, so that leaf links can join them. Their servers have production settings, and no faults
// other than those that the owner causes. They are independent of the world that made them, whose time stands still while they run.
type Sites struct {
	key     keyed.Key
	trace   *trace.Trace
	commits *invariant.Commits
	now     int64
	worlds  []*World
	watch   SiteWatcher // nil if nobody watches
}

// SiteWatcher is called for each site of one set before its servers start, and may install a World.Watcher.
type SiteWatcher func(name string, site *World, tr *trace.Trace)

// NewSites returns an empty set of sites whose events go into the trace of w.
func (w *World) NewSites(key keyed.Key) *Sites {
	s := &Sites{key: key, trace: w.trace, commits: w.Invariants.Commits}
	if w.WatchSites != nil {
		s.watch = w.WatchSites()
	}
	return s
}

// Add starts the servers of a site. The result runs through Sites.RunUntil, not through its own.
func (s *Sites) Add(c SiteConfig, clients Clients) *World {
	p := &plan.Plan{
		Seed: s.key.Draw("site " + c.Name), Tie: "random", Nodes: c.Servers, Spares: c.Spares, Buggify: c.Buggify,
		Cluster: plan.Cluster{TickMillis: 100, ElectionTicks: 10, LatencyMinMicros: 100, LatencyMeanMicros: 100, Ordered: true, Routes: c.Routes},
		Node:    plan.Node{SegmentBytes: cmp.Or(c.SegmentBytes, 1<<20), BlockBytes: 1 << 20},
		Net:     plan.Net{LatencyMinMicros: 50, LatencyMeanMicros: 50},
		Disk:    plan.Disk{SyncMinMicros: 200, SyncMeanMicros: 500, WorkMeanMicros: 200, SectorBytes: 4096},
	}
	w := New(p, s.trace.OfSite(c.Name))
	w.site, w.now = &c, s.now
	w.Invariants.Commits = s.commits
	for _, m := range w.machines {
		m.Name = fmt.Sprintf("%s-%d", c.Name, m.Index+1)
	}

	s.worlds = append(s.worlds, w)
	if s.watch != nil {
		s.watch(c.Name, w, w.trace)
	}
	w.Start(clients)
	return w
}

// apply turns the configuration of a simulated server into that of a server of the site.
func (site *SiteConfig) apply(server int, c *engine.Config) {
	c.ServerID = site.Name + c.ServerID[len(site.Name):]
	c.JetStream.Domain = site.Name
	c.Linked = true
	c.MQTT.Timeout = mqtt.TimeoutDefault // without any setting, a server tells its hub that it has no MQTT port
	c.LeafNodes.Compression.Mode = wire.CompressionOff
	if c.Cluster.Name != "" {
		c.Cluster.Name = site.Name
	}
	if site.Configure != nil {
		site.Configure(server, c)
	}
}

// Now is the virtual time of the sites in nanoseconds.
func (s *Sites) Now() int64 { return s.now }

// RunUntil is World.RunUntil for all sites together.
func (s *Sites) RunUntil(limit int64, done func() bool) bool {
	for !done() {
		next, at := s.earliest()
		passes := max(min(at, limit)-s.now, 0)
		s.now += passes
		s.trace.CountSiteTime(passes)
		for _, w := range s.worlds {
			w.now, w.trace.Time = s.now, s.now
		}
		if at > limit {
			return false
		}
		next.RunUntil(at, done)
	}
	return true
}

// earliest returns the site whose event comes next, and its time.
func (s *Sites) earliest() (next *World, at int64) {
	at = math.MaxInt64
	for _, w := range s.worlds {
		if w.queue.Len() > 0 && w.queue.Next() < at {
			next, at = w, w.queue.Next()
		}
	}
	return next, at
}

// PowerOff ends a server with the loss of all that it has not synced, and starts it again after a time. No other fault starts it sooner.
func (w *World) PowerOff(server int, down time.Duration) {
	m := w.machines[server]
	w.SwitchOff(server)
	m.offUntil = w.now + int64(down)
	m.restartAfter(int64(down), 0)
}

// Isolate cuts all routes of a server for good.
func (w *World) Isolate(server int) {
	for other := range w.machines {
		if other != server {
			w.mesh.Cut(server, other, false)
			w.mesh.Cut(other, server, false)
		}
	}
}
