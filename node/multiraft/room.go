package multiraft

import "weir/model/jsapi"

// Room is a storage limit and what is free of it, in bytes of one replica of a stream. Limit is negative if there is none, and Free if it
// is exceeded.
type Room struct{ Limit, Free int64 }

// Admits reports whether so many more bytes are within the limit.
func (r Room) Admits(bytes int64) bool { return r.Limit < 0 || bytes <= r.Free }

// Room returns the limits of this server and of the account that CheckStorageLimits holds a stream to.
func (gs *Groups) Room(g *Group) (server, account Room) {
	server.Limit, account.Limit = -1, -1
	s, limits := &g.usage, g.Account.limits
	if limits != nil && g.Account.tiers != nil {
		limits = g.Account.tiers[s.tier]
	}
	if limits == nil {
		return server, account
	}

	storage := s.counted.Storage
	ofServer, ofAccount := limits.ServerMaxStore, limits.Account.MaxStore
	if storage == jsapi.MemoryStorage {
		ofServer, ofAccount = limits.ServerMaxMemory, limits.Account.MaxMemory
	}

	if ofServer > 0 {
		server = Room{Limit: ofServer, Free: ofServer - int64(gs.usage.book.Server[storage])}
	}
	if ofAccount >= 0 {
		replicas := int64(max(s.counted.Replicas, 1))
		account = Room{Limit: ofAccount / replicas, Free: (ofAccount - int64(g.Account.used[s.tier][storage])) / replicas}
	}
	return server, account
}

// DiskShort reports whether the disk has space only for writes that free space.
func (gs *Groups) DiskShort() bool { return gs.journal.Short() != nil }
