// Package catalog is a naive specification of model/meta: which streams and servers exist, and where replicas are placed.
//
// It borrows the data types of that package but keeps no index, sum or cache: every decision scans all streams. Methods return the code
// of the API error, or 0 on success. A rejected request changes nothing.
package catalog

import (
	"math/big"
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/subject"
	"weir/spec/ident"
)

// Catalog is the state of a cluster. The zero value is an empty standalone server. Callers may read its fields but not modify them.
type Catalog struct {
	// Streams are in order of creation. Their JSON fields, creation times and initial replicas are not set.
	Streams []*meta.Stream
	// Servers are in order of registration, and include the removed ones. The times of their misfits are not set.
	Servers []*meta.Server

	// Rebalance is the latest one, or nil. Only its state, its count of moves and the relieved servers are set.
	Rebalance *meta.Rebalance

	groups, replicas uint64 // IDs assigned so far
	maxMoves         int
}

// Stream returns a stream, even if it is being restored, or nil. It never returns a successor, because the held stream is older.
func (c *Catalog) Stream(account, name string) *meta.Stream {
	return find(c.Streams, func(s *meta.Stream) bool { return s.Account == account && s.Name == name })
}

// Create adds a stream with a normalized configuration.
func (c *Catalog) Create(account string, config *jsapi.StreamConfig, limits *jsapi.Limits, view *meta.View) jsapi.Code {
	s := &meta.Stream{Account: account, Name: config.Name, Config: config, Group: meta.FirstGroup + ident.Group(c.groups), Version: 1}
	peers := filter(c.Streams, func(o *meta.Stream) bool { return sharesLimits(s, o, limits) && o.Name != jsapi.SessionStream })
	switch old := c.Stream(account, config.Name); {
	case c.mirrorsItself(s):
		return jsapi.CodeStreamInvalidConfig
	case old != nil && old.Config.Released().Equal(config):
		return 0
	case old != nil:
		return jsapi.CodeStreamNameExist
	case limits.Clustered && c.overlaps(s):
		return jsapi.CodeStreamSubjectOverlap
	case limits.Account.MaxStreams > 0 && len(peers) >= limits.Account.MaxStreams && s.Name != jsapi.SessionStream:
		return jsapi.CodeMaximumStreamsLimit
	case !c.affordable(s, limits):
		return exhausted(config)
	case c.overlaps(s):
		return jsapi.CodeStreamSubjectOverlap
	case limits.Clustered && !c.placeNew(s, view):
		return jsapi.CodeClusterNoPeers
	}
	c.groups++
	c.Streams = append(c.Streams, s)
	return 0
}

// Update changes the configuration of a stream, and with it the replicas.
func (c *Catalog) Update(account string, config *jsapi.StreamConfig, limits *jsapi.Limits, view *meta.View) jsapi.Code {
	old := c.Stream(account, config.Name)
	if old == nil || old.Config.Restoring() {
		return jsapi.CodeStreamNotFound
	}
	if old.Config.Held() {
		return c.updateHeld(old, config)
	}
	s, was := *old, old.Config
	s.Config, s.Version = config, c.nextVersion(old)
	more := max(config.MaxBytes, 0) - max(was.MaxBytes, 0)
	needsMore := more > 0 || config.Replicas > was.Replicas || limits.Tier != 0 && config.Replicas != was.Replicas
	switch {
	case c.mirrorsItself(&s), config.Storage != was.Storage:
		return jsapi.CodeStreamInvalidConfig
	case config.Mirror != nil && (was.Mirror == nil || was.Mirror.Name != config.Mirror.Name):
		return jsapi.CodeStreamMirrorNotUpdatable
	case needsMore && !c.affordable(&s, limits),
		more > 0 && slices.ContainsFunc(s.Replicas, func(r meta.Replica) bool { return !c.hasCapacity(r.Server, config.Storage, more) }):
		return exhausted(config)
	case c.overlaps(&s):
		return jsapi.CodeStreamSubjectOverlap
	}
	if !limits.Clustered {
		*old = s
		return 0
	}
	if code := c.replan(&s, old, view); code != 0 {
		return code
	}
	stayed := s.Placement == old.Placement
	if *old = s; stayed {
		c.repair(old, view)
	}
	return 0
}

// Delete removes a stream. If the stream is lost with servers that may return, these must then quarantine its data.
func (c *Catalog) Delete(s *meta.Stream) jsapi.Code {
	if s.Config.Restoring() {
		return jsapi.CodeStreamNotFound
	}
	for _, id := range serversOf(s.Former) {
		if holder := c.Server(id); c.isLost(s) && holder.Replaced && !holder.Lost {
			holder.Shelved = append(holder.Shelved, meta.Shelved{Group: s.Group})
		}
	}
	c.Streams = without(c.Streams, s, c.successor(s))
	return 0
}

// isLost reports whether an unreplicated stream has yet to arrive from servers that were all given up, or have lost their names to others.
func (c *Catalog) isLost(s *meta.Stream) bool {
	gone := filter(serversOf(s.Former), func(id ident.Server) bool {
		holder := c.Server(id)
		namesake := find(c.Members(), func(member *meta.Server) bool { return member.Name == holder.Name })
		return holder.Removed && (holder.Lost || namesake != nil)
	})
	return len(s.Replicas) == 1 && len(s.Former) > 0 && len(gone) == len(s.Former)
}

// EndRestore makes a completely restored stream visible, or removes an incomplete one.
func (c *Catalog) EndRestore(s *meta.Stream, complete bool) jsapi.Code {
	if !s.Config.Restoring() {
		return jsapi.CodeStreamNotFound
	}
	if s.Config.IsSuccessor() {
		c.endExchange(s, complete)
		return 0
	}
	if s.Config, s.Version = s.Config.Restored(), c.nextVersion(s); !complete {
		c.Streams = without(c.Streams, s)
	}
	return 0
}

// mirrorsItself follows the chain of mirrors from s. The other streams form no cycle, so it ends.
func (c *Catalog) mirrorsItself(s *meta.Stream) bool {
	for at := s; at != nil && at.Config.Mirror != nil; at = c.Stream(s.Account, at.Config.Mirror.Name) {
		if at.Config.Mirror.Name == s.Name {
			return true
		}
	}
	return false
}

func (c *Catalog) overlaps(s *meta.Stream) bool {
	for _, o := range c.Streams {
		for _, theirs := range o.Config.Subjects {
			for _, own := range s.Config.Subjects {
				if o.Account == s.Account && o.Name != s.Name && subject.Overlaps(own, theirs) {
					return true
				}
			}
		}
	}
	return false
}

// sharesLimits reports whether o counts against the same account limits as s.
func sharesLimits(s, o *meta.Stream, limits *jsapi.Limits) bool {
	return o.Account == s.Account && (limits.Tier == 0 || o.Config.Replicas == limits.Tier)
}

// affordable reports whether the reservation of s fits beside those of the other streams. An unlimited stream needs one byte.
func (c *Catalog) affordable(s *meta.Stream, limits *jsapi.Limits) bool {
	accountMax, serverMax := limits.Account.MaxStore, limits.ServerMaxStore
	if s.Config.Storage == jsapi.MemoryStorage {
		accountMax, serverMax = limits.Account.MaxMemory, limits.ServerMaxMemory
	}
	if s.Config.MaxBytes <= 0 && (s.Name == jsapi.SessionStream || s.Config.Restoring()) {
		return accountMax != 0
	}
	var account, server []int64
	charge := func(o *meta.Stream, bytes int64) {
		server = append(server, bytes)
		for i := range o.Config.Replicas {
			if sharesLimits(s, o, limits) && (i == 0 || limits.Tier == 0) { // within a tier a stream counts once
				account = append(account, bytes)
			}
		}
	}
	charge(s, max(s.Config.MaxBytes, 1))
	for _, o := range c.Streams {
		if o.Group != s.Group && o.Config.Storage == s.Config.Storage {
			charge(o, o.Config.MaxBytes)
		}
	}
	return (accountMax < 0 || total(account...) <= accountMax) && (limits.Clustered || serverMax <= 0 || total(server...) <= serverMax)
}

// total adds the positive values, saturating at the largest int64.
func total(values ...int64) int64 {
	sum := new(big.Int)
	for _, v := range values {
		sum.Add(sum, big.NewInt(max(v, 0)))
	}
	if !sum.IsInt64() {
		return 1<<63 - 1
	}
	return sum.Int64()
}

func exhausted(config *jsapi.StreamConfig) jsapi.Code {
	if config.Storage == jsapi.MemoryStorage {
		return jsapi.CodeMemoryResourcesExceeded
	}
	return jsapi.CodeStorageResourcesExceeded
}

func filter[V any](all []V, keep func(V) bool) []V {
	return slices.DeleteFunc(slices.Clone(all), func(v V) bool { return !keep(v) })
}

func without[V comparable](all []V, gone ...V) []V {
	return filter(all, func(v V) bool { return !slices.Contains(gone, v) })
}

func find[V any](all []*V, is func(*V) bool) *V {
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i]
	}
	return nil
}
