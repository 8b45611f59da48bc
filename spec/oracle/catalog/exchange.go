package catalog

import (
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// successor returns the hidden stream that is to take the place of s, or nil.
func (c *Catalog) successor(s *meta.Stream) *meta.Stream {
	return find(c.Streams, func(o *meta.Stream) bool { return o.Account == s.Account && o.Name == s.Name && o.Config.IsSuccessor() })
}

// BeginExchange holds a stream, and gives it a new successor on its own servers. No limit applies to a successor.
func (c *Catalog) BeginExchange(s *meta.Stream, config *jsapi.StreamConfig) jsapi.Code {
	switch {
	case s.Config.Restoring():
		return jsapi.CodeStreamNotFound
	case s.Name == jsapi.SessionStream, s.Placement != s.Converged:
		return jsapi.CodeStreamRestore
	}
	if !s.Config.Held() {
		s.Config, s.Version = s.Config.ForHold(), c.nextVersion(s)
	}

	next := &meta.Stream{Account: s.Account, Name: s.Name, Config: config, Group: meta.FirstGroup + ident.Group(c.groups), Version: 1}
	if len(s.Replicas) > 0 {
		c.place(next, serversOf(s.Replicas), &meta.View{})
		next.Converged = next.Placement
	}
	c.groups++
	c.Streams = append(without(c.Streams, c.successor(s)), next)
	return 0
}

// endExchange leaves one of the two streams, with the configuration from before the exchange.
func (c *Catalog) endExchange(successor *meta.Stream, complete bool) {
	stays, goes := c.Stream(successor.Account, successor.Name), successor
	if complete {
		stays, goes = goes, stays
	}
	stays.Config, stays.Version = stays.Config.Restored().Released(), c.nextVersion(stays)
	c.Streams = without(c.Streams, goes)
}

// updateHeld accepts only an update that changes nothing.
func (c *Catalog) updateHeld(s *meta.Stream, config *jsapi.StreamConfig) jsapi.Code {
	if !s.Config.Released().Equal(config) {
		return jsapi.CodeClusterNotAvail
	}
	return 0
}
