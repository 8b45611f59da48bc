// Package machines lets the simulator do to the servers of sim/weirtest what an operator does, although weirtest exports no names for that.
// Package testcluster implements it, and package runbook is its only user.
package machines

import (
	"github.com/nats-io/jwt/v2"

	"weir/disk/memfs"
	"weir/model/rules"
)

// Package weirtest sets these functions. Their types cannot name those of weirtest, which imports this package.
var (
	// Of returns the machines of a *weirtest.Cluster.
	Of func(cluster any) Machines
	// Option returns a weirtest.Option that changes how a hub or site begins.
	Option func(change func(*Setup)) any
)

// Setup is how a hub or site begins.
type Setup struct {
	Settings
	// Standby makes a site a further hub.
	Standby bool
	// State is the first state.
	State State
}

// Settings are the options of a server that weirtest does not take from its configuration file.
type Settings struct {
	// Name, unless it is "", is the hub or site whose server names and cluster name the servers have.
	Name string
	// Unnamed leaves out server_name, so that a server is named by its id, which is new at each start.
	Unnamed bool
	// HoldVersion is hold_version.
	HoldVersion rules.Version
	// Isolated leaves out the blocks mqtt and leafnodes.
	Isolated bool
	// Callout, unless it is nil, is asked about each link whose user the file does not list.
	Callout Callout
}

// Callout is an authorization callout service. It returns new claims whose Audience is the account, or nil to refuse the login. The servers
// wait for it, so it must not use the cluster.
type Callout func(user, password string) *jwt.UserClaims

//go:generate go tool stringer -type=State -linecomment -output=enum_string.go

// State is what the operator wants of the servers. Faults begin and end independently of it.
type State int

// Stopped servers have got the signal SIGTERM, and killed ones have lost their power.
const (
	Running State = iota // running
	Stopped              // stopped
	Killed               // killed
)

// Image is a copy of the disk of each server. It never changes.
type Image []*memfs.FS

// Machines are the servers of one hub or site. The methods fail the test if they are misused, so they belong on its goroutine.
type Machines interface {
	// Enter returns when all servers are off, or for Running when they serve or a fault is in force. It does not wait for links.
	Enter(State)
	// Configure replaces the configuration file unless file is "", and changes the settings. Each server applies them at its next start.
	Configure(file string, change func(*Settings))
	// Reload changes the settings, and has the servers apply them as the signal SIGHUP does.
	Reload(change func(*Settings))
	// Snapshot copies the disks. Of a running server it has what is synced.
	Snapshot() Image
	// Mount gives servers that are off copies of the disks of an image, or empty disks if it is nil.
	Mount(Image)
	// Redirect closes the links of a site, and lets its remotes lead to another hub.
	Redirect(hub Machines)
	// Version returns the lowest cluster version of the running servers, or 0 if none runs.
	Version() rules.Version
	// Unlinked says which server of a site lacks a working link, and why. It returns "" if none does.
	Unlinked() string
}
