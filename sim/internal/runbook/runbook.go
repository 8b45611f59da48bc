// Package runbook does to a hub or site of sim/weirtest what the manual tells operators to do, while the clients go on running.
//
// The functions of this file fail the test if they are misused, so they belong on its goroutine. They do not wait for links, because a
// server may be right to refuse one. What they stop stays off until Start, whatever faults end meanwhile.
//
// A hub or site keeps its settings, such as a pin, through reloads, restarts and wipes, until a Setting changes them.
package runbook

import (
	"weir/model/rules"
	"weir/sim/internal/machines"
	"weir/sim/weirtest"
)

// Setting changes an option of the servers that weirtest does not take from their configuration file.
type Setting func(*machines.Settings)

// Named gives the servers and their cluster the names that they would have at another site, or with "hub" at the hub.
func Named(site string) Setting {
	return func(s *machines.Settings) { s.Name, s.Unnamed = site, false }
}

// Unnamed leaves out server_name, so that the name is new at each start. Only a single server can do without one.
func Unnamed(s *machines.Settings) { s.Unnamed = true }

// Pinned sets hold_version to the cluster version of the previous release.
func Pinned(s *machines.Settings) { s.HoldVersion = rules.Previous }

// Unpinned removes hold_version.
func Unpinned(s *machines.Settings) { s.HoldVersion = 0 }

// Callout lets a service decide about each link whose user the hub's file does not list; nil removes the service. The file must list the
// users of all clients. As in production, the service is not asked while the leafnodes block has users of its own.
func Callout(service machines.Callout) Setting {
	return func(s *machines.Settings) { s.Callout = service }
}

func all(settings []Setting) Setting {
	return func(s *machines.Settings) {
		for _, change := range settings {
			change(s)
		}
	}
}

func option(change func(*machines.Setup)) weirtest.Option {
	return machines.Option(change).(weirtest.Option)
}

// With is an option of weirtest.Start or weirtest.Site that gives settings for the first start.
func With(settings ...Setting) weirtest.Option {
	return option(func(s *machines.Setup) { all(settings)(&s.Settings) })
}

// Standby is an option of weirtest.Site that makes the site a further hub, with the configuration file of a hub. It has no link to the first
// hub, and no sites until FailOver.
func Standby() weirtest.Option { return option(func(s *machines.Setup) { s.Standby = true }) }

// Spare is an option of weirtest.Site that leaves the site off until Start or Clone.
func Spare() weirtest.Option { return option(func(s *machines.Setup) { s.State = machines.Killed }) }

// Stop shuts all servers down gracefully, and returns when they are off.
func Stop(c *weirtest.Cluster) { machines.Of(c).Enter(machines.Stopped) }

// Kill cuts the power of all servers.
func Kill(c *weirtest.Cluster) { machines.Of(c).Enter(machines.Killed) }

// Start starts the servers after Stop, Kill, Wipe or Mount. It returns when they serve, unless a fault is in force.
func Start(c *weirtest.Cluster) { machines.Of(c).Enter(machines.Running) }

// Restart stops all servers, and starts them with another configuration file, or with the same one if file is "". Unlike a reload, it can
// change any option.
func Restart(c *weirtest.Cluster, file string, settings ...Setting) {
	Stop(c)
	machines.Of(c).Configure(file, all(settings))
	Start(c)
}

// Finalize removes the pin by a reload. The cluster version rises soon after all servers have applied that.
func Finalize(c *weirtest.Cluster) { machines.Of(c).Reload(Unpinned) }

// Version returns the lowest cluster version of the running servers, or 0 if none runs.
func Version(c *weirtest.Cluster) rules.Version { return machines.Of(c).Version() }

// Image is a copy of the disks of a hub or site. It can be mounted any number of times.
type Image = machines.Image

// Snapshot copies all disks at one moment. Of a running server it has what a power cut would leave.
func Snapshot(c *weirtest.Cluster) Image { return machines.Of(c).Snapshot() }

// Mount kills the servers, and replaces their disks with those of an image that has as many.
func Mount(c *weirtest.Cluster, image Image) {
	Kill(c)
	machines.Of(c).Mount(image)
}

// Wipe kills the servers, and gives them empty disks. They keep their names and addresses, and get new identities.
func Wipe(c *weirtest.Cluster) { Mount(c, nil) }

// Clone starts a site on copies of the disks of another, which is not disturbed. The clone keeps its own configuration file and names.
func Clone(original, clone *weirtest.Cluster) {
	Mount(clone, Snapshot(original))
	Start(clone)
}

// Rebuild wipes a hub or site, and starts it without its mqtt and leafnodes blocks, as a restore needs it. After restore has returned, it
// restarts the servers with those blocks, and returns the error of restore.
func Rebuild(c *weirtest.Cluster, restore func() error) error {
	Wipe(c)
	Restart(c, "", func(s *machines.Settings) { s.Isolated = true })
	err := restore()
	Restart(c, "", func(s *machines.Settings) { s.Isolated = false })
	return err
}

// FailOver closes the links of a site, and lets the address of its remotes lead to a standby, or back to the hub.
func FailOver(site, hub *weirtest.Cluster) { machines.Of(site).Redirect(machines.Of(hub)) }

// Unlinked says which server of a site lacks a working link, and why. It returns "" if none does.
func Unlinked(site *weirtest.Cluster) string { return machines.Of(site).Unlinked() }
