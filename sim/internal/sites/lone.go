package sites

import (
	"time"

	"weir/sim/world"
	"weir/transport/wire"
)

// StartLone returns a pair whose hub and edge are one and the same site, without leaf links.
func StartLone(outer *world.World, c world.SiteConfig) *Pair {
	p := &Pair{outer: outer, sites: outer.NewSites(outer.Key())}
	p.Hub = p.add(c)
	p.Edge = p.Hub

	p.Expect("the start of the servers", func() bool { return p.Hub.Up() == c.Servers })
	return p
}

// TurnsAway reports whether a server closes a new connection of the global account before it has answered its first PING.
func (s *Site) TurnsAway(server int) bool {
	c := s.dial(server, "")
	c.expectsError = true
	c.send(wire.AppendPing(nil))

	s.pair.Await(time.Second, func() bool { return c.pongs > 0 || c.Closed() })
	return c.pongs == 0 && c.Closed()
}

// Closed reports whether the connection has ended.
func (c *Client) Closed() bool { return !c.link.Open() }
