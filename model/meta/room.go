package meta

import (
	"cmp"
	"slices"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// The catalog does not know how much streams hold, so the proposer says it in its View: the Room of each server, and the sizes of the
// streams that the command may place. A server reports only the bytes that have reached it. So the catalog records the size of each stream
// that is on its way (Arrival), or several moves would all be promised the same free space.
//
// The view of a single server has no rooms, nor have those in entries before version 9. Without rooms, every server has room for everything.

// Room is what a server has reported about its storage, in bytes.
type Room struct {
	// Store and Memory are the sizes of its replicas of file streams and of memory streams.
	Store  int64 `json:"store,omitempty"`
	Memory int64 `json:"memory,omitempty"`
	// Disk is how many more bytes of streams its disk can take. It is negative if that is not known.
	Disk int64 `json:"disk,omitempty"`
	// TooLarge lists the streams whose snapshots did not fit on its disk. Commands do not carry it.
	TooLarge []ident.Group `json:"-"`
}

// Arrival describes the new replicas of a stream until its placement has converged. Values are immutable.
type Arrival struct {
	// Servers have the new replicas.
	Servers []ident.Server `json:"servers"`
	// Bytes is the size of the stream when they were placed.
	Bytes int64 `json:"bytes,omitempty"`
}

// sizesMax bounds the sizes in a command. The smaller streams beyond it count as empty.
const sizesMax = 4096

// size returns the size of a stream, or 0 if it is not known.
func (v *View) size(group ident.Group) int64 {
	if v.SizeOf != nil {
		return clampBytes(v.SizeOf(group))
	}
	return clampBytes(v.Sizes[group])
}

// WithSizes returns a view whose commands carry the sizes of the given streams.
func (v *View) WithSizes(groups ...ident.Group) *View {
	if v.SizeOf == nil {
		return v
	}
	sized := *v
	sized.Sizes = make(map[ident.Group]int64, len(groups))
	for _, group := range groups {
		sized.Sizes[group] = v.SizeOf(group)
	}
	return &sized
}

// WithSizesForRepair is WithSizes for a command that registers or removes servers. It selects the streams that lack a replica, or have one
// on an offline server or on leaving, which may be 0. It scans all streams.
func (v *View) WithSizesForRepair(m *Machine, leaving ident.Server) *View {
	if v.SizeOf == nil {
		return v
	}
	mayGo := func(r Replica) bool { return r.Server == leaving || !v.reaches(r.Server) }
	var groups []ident.Group
	for _, s := range m.order {
		mayBePlaced := m.planner.liveReplicas(s) < s.Config.Replicas || slices.ContainsFunc(s.Replicas, mayGo)
		if mayBePlaced && v.SizeOf(s.Group) > 0 {
			groups = append(groups, s.Group)
		}
	}
	if len(groups) > sizesMax {
		slices.SortStableFunc(groups, func(a, b ident.Group) int { return cmp.Compare(v.SizeOf(b), v.SizeOf(a)) })
		groups = groups[:sizesMax]
	}
	return v.WithSizes(groups...)
}

// unlimitedBytes is more than any disk holds, and small enough that the arithmetic of this file cannot overflow.
const unlimitedBytes = 1 << 52

func clampBytes(n int64) int64 { return min(max(n, 0), unlimitedBytes) }

// nearlyFullPercent is the part of a limit or a disk beyond which a server is nearly full.
const nearlyFullPercent = 85

// gauge is the use of a limit or a disk. free is negative if it is exceeded.
type gauge struct{ used, free int64 }

func (g gauge) plus(bytes int64) gauge { return gauge{used: g.used + bytes, free: g.free - bytes} }

func (g gauge) nearlyFull() bool {
	return g.free <= 0 || 100*g.used > nearlyFullPercent*(g.used+g.free)
}

// space is a server's room for the streams of one storage type. In a cluster, memory streams take disk space too.
type space struct {
	storage     jsapi.StorageType
	limit, disk gauge
}

// free returns how many bytes are left.
func (sp space) free() int64 { return min(sp.limit.free, sp.disk.free) }

// full reports whether the server refuses messages, or is about to.
func (sp space) full() bool { return sp.free() <= 0 }

func (sp space) nearlyFull() bool { return sp.limit.nearlyFull() || sp.disk.nearlyFull() }

// plus returns the space after replicas have come (sign 1) or gone (sign -1).
func (sp space) plus(moving *movingBytes, sign int64) space {
	sp.limit = sp.limit.plus(sign * moving.of(sp.storage))
	sp.disk = sp.disk.plus(sign * (moving.of(jsapi.FileStorage) + moving.of(jsapi.MemoryStorage)))
	return sp
}

// plusStream returns the space after a stream of that size has come.
func (sp space) plusStream(config *jsapi.StreamConfig, bytes int64) space {
	sp.limit = sp.limit.plus(bytes)
	// The size of a compressed stream says nothing about its files. If they do not fit, the move is given up.
	if config.Compression == jsapi.NoCompression {
		sp.disk = sp.disk.plus(bytes)
	}
	return sp
}

// movingBytes sums up the streams that are on their way to a server, or away from it, by storage type.
type movingBytes [2]tally

func (b *movingBytes) of(storage jsapi.StorageType) int64 { return clampBytes(b[storage].value()) }

// reportedSpace returns the space of a server as it has reported it. A server without a report has room.
func (pl *planner) reportedSpace(server ident.Server, storage jsapi.StorageType, view *View) space {
	sp := space{storage: storage, limit: gauge{free: unlimitedBytes}, disk: gauge{free: unlimitedBytes}}
	room, known := view.Rooms[server]
	if !known {
		return sp
	}
	if limit := pl.servers[server].capacity(storage); limit > 0 {
		stored := room.Store
		if storage == jsapi.MemoryStorage {
			stored = room.Memory
		}
		sp.limit = gauge{free: clampBytes(limit)}.plus(clampBytes(stored))
	}
	if room.Disk >= 0 {
		sp.disk = gauge{used: clampBytes(room.Store) + clampBytes(room.Memory), free: clampBytes(room.Disk)}
	}
	return sp
}

// expectedSpace returns the space that a server has left once the replicas on their way to it have arrived.
func (pl *planner) expectedSpace(server ident.Server, storage jsapi.StorageType, view *View) space {
	sp := pl.reportedSpace(server, storage, view)
	if _, known := view.Rooms[server]; known && pl.loads[server] != nil {
		return sp.plus(&pl.loads[server].arriving, 1)
	}
	return sp
}

// needsRelief reports whether a server stays nearly full even when the replicas that are leaving it have gone.
func (pl *planner) needsRelief(server ident.Server, storage jsapi.StorageType, view *View) bool {
	sp := pl.reportedSpace(server, storage, view)
	if l := pl.loads[server]; l != nil {
		sp = sp.plus(&l.leaving, -1)
	}
	return sp.nearlyFull()
}

// reportsNearlyFull reports whether a server is nearly full for either type of storage.
func (pl *planner) reportsNearlyFull(server ident.Server, view *View) bool {
	return pl.reportedSpace(server, jsapi.FileStorage, view).nearlyFull() || pl.reportedSpace(server, jsapi.MemoryStorage, view).nearlyFull()
}

// nextArrival returns the Arrival of a stream that is about to be placed on the servers, or nil if none of them waits for its data.
func nextArrival(s *Stream, servers []ident.Server, view *View) *Arrival {
	next := Arrival{Bytes: view.size(s.Group)}
	if s.Arrival != nil {
		next.Bytes = max(next.Bytes, s.Arrival.Bytes)
	}
	for _, server := range servers {
		_, held := s.On(server)
		if s.arrivesOn(server) || !held && len(view.Rooms) > 0 {
			next.Servers = append(next.Servers, server)
		}
	}
	if len(next.Servers) == 0 {
		return nil
	}
	return &next
}

// arrivesOn reports whether the stream's replica on a server is part of its Arrival.
func (s *Stream) arrivesOn(server ident.Server) bool {
	return s.Arrival != nil && slices.Contains(s.Arrival.Servers, server)
}
