package testcluster

import (
	"cmp"
	"slices"

	"weir/disk/memfs"
	versions "weir/model/rules"
	"weir/sim/internal/machines"
)

// Machines returns what an operator can do to the servers.
func (c *Cluster) Machines() machines.Machines { return operator{c} }

// operator adapts a cluster to machines.Machines.
type operator struct{ c *Cluster }

// Enter implements machines.Machines.
func (o operator) Enter(state machines.State) {
	c := o.c
	c.t.Helper()
	c.do(func() {
		c.noteFault("the operator wants the servers %v", state)
		c.state = state
		c.apply()
	})
	c.until(func() string {
		switch {
		case state != machines.Running && c.runs():
			return c.locate("a server has not stopped")
		case c.undisturbed() && c.unserved() != "":
			return c.locate(c.unserved())
		}
		return ""
	})
}

// runs reports whether any server runs.
func (c *Cluster) runs() bool {
	return slices.ContainsFunc(c.servers, func(s *server) bool { return s.node != nil })
}

// undisturbed reports whether neither a fault nor the operator keeps the servers from serving.
func (c *Cluster) undisturbed() bool { return len(c.faults) == 0 && c.state == machines.Running }

// Configure implements machines.Machines.
func (o operator) Configure(file string, change func(*machines.Settings)) {
	c := o.c
	c.t.Helper()
	present := c.rules.Load()
	source, settings := present.file, present.settings
	if file != "" {
		source = &configFile{name: file}
	}
	change(&settings)
	next, err := c.loadRules(source, settings)
	if err != nil {
		c.t.Fatalf("weirtest: %s", c.locate(err.Error()))
	}
	c.do(func() { c.rules.Store(next) })
}

// Reload implements machines.Machines.
func (o operator) Reload(change func(*machines.Settings)) {
	o.c.t.Helper()
	present := o.c.rules.Load()
	settings := present.settings
	change(&settings)
	if err := o.c.reloadWith(present.file, settings); err != nil {
		o.c.t.Fatalf("weirtest: reload: %v", err)
	}
}

// Snapshot implements machines.Machines.
func (o operator) Snapshot() (image machines.Image) {
	o.c.do(func() {
		o.c.note("the operator copies the disks")
		for _, s := range o.c.servers {
			strategy := memfs.KeepAll
			if s.node != nil {
				strategy = memfs.LoseAll
			}
			image = append(image, s.disk.Crash(strategy, 0))
		}
	})
	return image
}

// Mount implements machines.Machines.
func (o operator) Mount(image machines.Image) {
	c := o.c
	c.t.Helper()
	if image != nil && len(image) != len(c.servers) {
		c.t.Fatalf("weirtest: an image of %d disks does not fit %d servers", len(image), len(c.servers))
	}
	inUse := false
	c.do(func() {
		if inUse = c.runs(); inUse {
			return
		}
		c.noteFault("the operator replaces the disks")
		clear(c.newest)
		for i, s := range c.servers {
			s.mountedAt = uint64(c.now)
			if image == nil {
				s.disk = s.emptyDisk()
				continue
			}
			s.disk = image[i].Crash(memfs.KeepAll, 0)
			s.disk.SetCapacity(c.options.VolumeBytes)
		}
	})
	if inUse {
		c.t.Fatalf("weirtest: %s", c.locate("a server runs, so its disk cannot be replaced; stop it first"))
	}
}

// Redirect implements machines.Machines.
func (o operator) Redirect(to machines.Machines) {
	c, hub := o.c, to.(operator).c
	c.t.Helper()
	if c.isHub() || !hub.isHub() {
		c.t.Fatalf("weirtest: only a site can be redirected, and only to the hub or to a standby")
	}
	c.do(func() {
		c.noteFault("the remotes now lead to %s", cmp.Or(hub.options.siteName, hubPlace))
		c.upstream = hub
		for _, link := range c.links {
			link.cut()
		}
	})
}

// Version implements machines.Machines.
func (o operator) Version() (lowest versions.Version) {
	o.c.do(func() {
		for _, s := range o.c.servers {
			if s.node != nil {
				version := s.node.Engine().Version()
				lowest = min(cmp.Or(lowest, version), version)
			}
		}
	})
	return lowest
}

// Unlinked implements machines.Machines.
func (o operator) Unlinked() (why string) {
	o.c.do(func() {
		why = o.c.unlinked()
		if !o.c.runs() || o.c.rules.Load().settings.Isolated {
			why = "the servers are off or isolated"
		}
	})
	return why
}
