//go:build unix

package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
)

// network is the network between the servers, and between them and the clients. Servers are counted from 0.
type network interface {
	// describe says on one line what kind of network it is.
	describe() string
	// place says where a server listens and whom it dials.
	place(server int) place
	// command is the command that runs argv as the server.
	command(server int, argv []string) *exec.Cmd
	// cut silently blocks, or unblocks, the traffic from one server to another.
	cut(from, to int, on bool) error
	// unplug disconnects a server from all servers and clients, or reconnects it. It returns errors.ErrUnsupported if that is not possible.
	unplug(server int, on bool) error
	// slow makes everything that a server sends to others slow, or fast again; errors.ErrUnsupported where that cannot be done.
	slow(server int, on bool) error
	// thin limits each direction of each route of a server to a number of bytes a second; 0 lifts the limit.
	thin(server, rate int) error
	// close takes the network down.
	close() error
}

// place is where a server is in the network.
type place struct {
	Addresses
	// routes are the addresses of the other servers as this one has to dial them.
	routes []string
	// advertise is set if servers may tell each other their addresses. That would lead around a proxy.
	advertise bool
}

// newNetwork makes the network that the options ask for.
func newNetwork(o Options) (network, error) {
	if o.Nodes > 0 && len(o.Addresses) == o.Nodes {
		return direct(o.Addresses), nil
	}
	if o.Nodes < 1 || o.Nodes > NodesMax {
		return nil, fmt.Errorf("testbed: between 1 and %d servers, not %d", NodesMax, o.Nodes)
	}
	switch o.Network {
	case "off":
		return newProxies(o)
	case "on":
		return newNamespaces(o)
	case "", "auto":
		if os.Geteuid() == 0 {
			if f, err := newNamespaces(o); err == nil {
				return f, nil
			}
		}
		return newProxies(o)
	default:
		return nil, fmt.Errorf("testbed: the network is on, off or auto, not %q", o.Network)
	}
}

// Cut silently blocks, or unblocks, the traffic from one server to another.
func (c *Cluster) Cut(from, to int, on bool) error {
	return toggle(c.cuts, [2]int{from, to}, on, func(link [2]int, on bool) error { return c.net.cut(link[0], link[1], on) })
}

// Unplug disconnects a server from all servers and clients, or reconnects it. It may return errors.ErrUnsupported.
func (c *Cluster) Unplug(server int, on bool) error {
	return toggle(c.unplugged, server, on, c.net.unplug)
}

// Slow delays everything that a server sends, or stops doing so. It may return errors.ErrUnsupported.
func (c *Cluster) Slow(server int, on bool) error { return toggle(c.slowed, server, on, c.net.slow) }

// Thin limits each direction of each route of a server to a number of bytes a second; 0 lifts the limit. Clients are not limited. At
// most one server may be thin or slow at a time.
func (c *Cluster) Thin(server, rate int) error {
	return toggle(c.thinned, server, rate > 0, func(server int, _ bool) error { return c.net.thin(server, rate) })
}

// toggle switches a fault on or off with apply, unless it is in that state already, and records the new state.
func toggle[K comparable](state map[K]bool, key K, on bool, apply func(K, bool) error) error {
	if state[key] == on {
		return nil
	}
	if err := apply(key, on); err != nil {
		return err
	}
	state[key] = on
	return nil
}

// HasQuorum reports whether some running server with a working disk can talk in both directions with a majority of such servers.
func (c *Cluster) HasQuorum() bool {
	up := func(i int) bool { return c.Servers[i].Running() && !c.unplugged[i] && !c.Servers[i].disk.hangs() }
	for center := range c.Servers {
		count := 0
		for other := range c.Servers {
			if up(other) && up(center) && !c.cuts[[2]int{center, other}] && !c.cuts[[2]int{other, center}] {
				count++
			}
		}
		if 2*count > len(c.Servers) {
			return true
		}
	}
	return false
}

// Heal removes all faults of the network and the disks, and gets all servers running.
func (c *Cluster) Heal() error {
	var all error
	for i := range c.Servers {
		for other := range c.Servers {
			all = errors.Join(all, c.Cut(i, other, false))
		}
		all = errors.Join(all, c.Unplug(i, false), c.Slow(i, false), c.Thin(i, 0), c.Servers[i].HangDisk(false))
	}
	return errors.Join(all, c.StartAll())
}
