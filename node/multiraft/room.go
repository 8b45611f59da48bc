package multiraft

import (
	"weir/model/jsapi"
	"weir/model/stream"
)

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
	if free := int64(gs.usage.freeLinkReserve(g)); free > 0 {
		server.Free, account.Free = max(server.Free, 0)+free, max(account.Free, 0)+free
	}
	return server, account
}

// DiskShort reports whether the disk has space only for writes that free space.
func (gs *Groups) DiskShort() bool { return gs.journal.Short() != nil }

// StreamRoom returns a stream's max_msgs, in messages, and its max_bytes.
func StreamRoom(s *stream.Machine) (messages, bytes Room) {
	room := func(limit int64, used uint64) Room {
		if limit <= 0 {
			return Room{Limit: -1}
		}
		return Room{Limit: limit, Free: limit - int64(used)}
	}
	state := s.State()
	return room(s.Config().MaxMsgs, state.Msgs), room(s.Config().MaxBytes, state.Bytes)
}

// Refusal is the monotonic time at which a limit last refused a message, or 0, and the room that it had then.
type Refusal struct {
	At   int64
	Room Room
}

// Refusals are those of one stream, by the limits of the server and the account, and by its own max_msgs and max_bytes.
type Refusals struct{ Server, Account, Messages, Bytes Refusal }

// Refusals says when this server last refused messages of the stream for lack of room.
func (g *Group) Refusals() Refusals {
	if g.usage.refusals == nil {
		return Refusals{}
	}
	return *g.usage.refusals
}

func (g *Group) recordedRefusals() *Refusals {
	if g.usage.refusals == nil {
		g.usage.refusals = &Refusals{}
	}
	return g.usage.refusals
}

// noteNoStorage records an error of CheckStorageLimits.
func (gs *Groups) noteNoStorage(g *Group, err *jsapi.Error) {
	server, account := gs.Room(g)
	if jsapi.CodeAccountResourcesExceeded.Is(err) {
		g.recordedRefusals().Account = Refusal{gs.step.Mono, account}
	} else {
		g.recordedRefusals().Server = Refusal{gs.step.Mono, server}
	}
}

// NoteRejected records an error of a stream's state machine, if it says that the stream is full. The API has one code for these errors and
// others, and fixes their descriptions.
func (gs *Groups) NoteRejected(g *Group, err *jsapi.Error) {
	switch err.Description {
	case "maximum messages exceeded":
		messages, _ := StreamRoom(g.Stream)
		g.recordedRefusals().Messages = Refusal{gs.step.Mono, messages}
	case "maximum bytes exceeded":
		_, bytes := StreamRoom(g.Stream)
		g.recordedRefusals().Bytes = Refusal{gs.step.Mono, bytes}
	}
}
