package testcluster

import (
	"slices"
	"time"

	"weir/sim/internal/machines"
)

// EndFaults takes servers out of all faults of some kinds, and waits until they serve.
func (c *Cluster) EndFaults(servers []int, kinds ...Kind) {
	c.t.Helper()
	c.check(servers)
	c.do(func() {
		ended := Fault{Servers: servers}
		for i := range c.servers {
			for _, kind := range kinds {
				if ended.hits(i) {
					c.relieve(kind, i)
				}
			}
		}
		c.apply()
	})
	c.settle()
}

// Heal implements weirtest.Cluster.Heal.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.do(func() {
		for _, site := range c.withSites() {
			site.note("heal")
			site.begun.heal(c.now)
			site.faults, site.played = nil, slices.Repeat([]*Fault{nil}, len(site.played))
			site.aimed = nil
			site.apply()
			site.endStalls(func(*stall) bool { return true })
		}
	})
	c.settle()
}

// check fails the test if one of the servers does not exist.
func (c *Cluster) check(servers []int) {
	c.t.Helper()
	for _, n := range servers {
		if n < 0 || n >= len(c.servers) {
			c.t.Fatalf("weirtest: there is no server %d; they are numbered from 0 to %d", n, len(c.servers)-1)
		}
	}
}

// checkFault fails the test if a fault has nothing to hit.
func (c *Cluster) checkFault(f Fault) {
	c.t.Helper()
	c.check(f.Servers)
	if (f.Kind == CutLink || f.Kind == StallLink) && c.isHub() {
		c.t.Fatalf("weirtest: a link belongs to its site, so give the fault %q to c.Site(name), or set its field Site", f.Kind)
	}
}

// Inject begins a fault.
func (c *Cluster) Inject(f Fault) {
	c.t.Helper()
	c.checkFault(f)
	c.begun.addCertain()
	c.do(func() { c.begin(&f) })
}

// begin puts a fault in force.
func (c *Cluster) begin(f *Fault) {
	c.noteFault("%v", *f)
	if f.Kind == Disconnect {
		for i, s := range c.servers {
			for _, l := range s.connections() {
				if f.hits(i) && l.link == nil {
					c.hangUp(l)
				}
			}
		}
		return
	}
	c.faults = append(c.faults, f)
	c.apply()
}

// finish ends a fault of a schedule, if it is still in force.
func (c *Cluster) finish(f *Fault) {
	c.endStalls(func(s *stall) bool { return s.fault.Fault == f })
	if i := slices.Index(c.faults, f); i >= 0 {
		c.noteFault("end of %v", *f)
		c.faults = slices.Delete(c.faults, i, i+1)
		c.apply()
	}
}

// relieve takes a server out of all faults of a kind.
func (c *Cluster) relieve(kind Kind, server int) {
	for i, f := range c.faults {
		if f.Kind != kind || !f.hits(server) {
			continue
		}
		rest := *f
		rest.Servers = nil
		for other := range c.servers {
			if other != server && f.hits(other) {
				rest.Servers = append(rest.Servers, other)
			}
		}
		c.faults[i] = &rest
	}
	c.faults = slices.DeleteFunc(c.faults, func(f *Fault) bool { return f.Kind == kind && len(f.Servers) == 0 })
}

// apply updates the cluster to match the active faults.
func (c *Cluster) apply() {
	for i, s := range c.servers {
		var in [kinds]bool
		slow := time.Duration(0)
		for _, f := range c.faults {
			if f.hits(i) && f.Kind != ThinLink {
				in[f.Kind] = true
				slow = max(slow, f.By)
			}
		}
		switch {
		case in[PowerOff], c.state == machines.Killed:
			s.off()
		case in[SilentPowerOff]:
			s.offSilently()
		case in[Shutdown], c.state == machines.Stopped:
			s.beginShutdown()
		default:
			s.on()
		}
		s.fill(in[DiskFull] && s.node != nil) // leave space for the writes of a start
		s.slow = int64(slow)
		s.hang(in[HungDisk])
		s.pause(in[Pause])
	}
	for _, link := range c.links {
		link.applyFaults()
	}
	for from := range c.servers {
		for to := range c.servers {
			if from != to {
				c.link(direction{from, to})
				c.mesh.Line(from, to).Reshape(c.shape(from, to))
			}
		}
	}
}

// link cuts or restores one direction between two servers.
func (c *Cluster) link(way direction) {
	cut := slices.ContainsFunc(c.faults, func(f *Fault) bool { return f.cuts(way.from, way.to) })
	switch i := slices.Index(c.cuts, way); {
	case cut && i < 0:
		c.cuts = append(c.cuts, way)
		c.mesh.Cut(way.from, way.to, false)
	case !cut && i >= 0:
		c.cuts = slices.Delete(c.cuts, i, i+1)
		c.mesh.Mend(way.from, way.to, false)
	}
}
