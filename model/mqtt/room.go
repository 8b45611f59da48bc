package mqtt

import (
	"math"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// Queues share memory and storage with each other, and with everything else on a server. The table knows neither limit, so the leader
// writes into each batch what is left. Only the table can apply that, because many operations are proposed before the first is applied.
//
// Up to a mark, no queue is full. Beyond the mark lies a Pool, of which each queue may take a share that shrinks as the pool empties. So
// the queue that has caused the shortage is full at once, a short queue goes on, and no number of queues can take more than the pool.
//
// Suppose that 16 GB of storage are free or hold queued messages. The mark is then at 8 GB, and the pool ends at 12 GB. A first abandoned
// session is full at 8 GB. A second one is full at 2 GB, a third at 0.67 GB, and a fourth at 0.33 GB. So that a small queue goes on even
// when the pool is empty, each may also hold an equal part of a quarter of the storage that is still free.

// Room is what is left for the queues of an account. The zero value is no bound.
type Room struct {
	// Memory is measured in QueueMemory, and begins at MemoryBound.Bytes.
	Memory Pool
	// LongestElsewhere is at least the length of the longest queue of another account that shares the memory.
	LongestElsewhere int64
	Storage          StorageBound
}

// Pool is the last Size bytes before End. The zero value is no bound.
type Pool struct{ End, Size int64 }

// reached reports whether a usage is at the pool or beyond it.
func (p Pool) reached(used int64) bool { return p.Size != 0 && used >= p.End-p.Size }

// share returns the bytes that one queue may hold. With 1/n of the pool left, that is 1/n of what is left.
func (p Pool) share(used int64) int64 {
	left := min(p.End-used, p.Size)
	if left <= 0 {
		return 0
	}
	return left / (p.Size / left)
}

// StorageBound says when queues are full by their size. The zero value is no bound.
type StorageBound struct {
	// Pool and Ceiling are measured in the bytes of the stream.
	Pool Pool
	// Ceiling is how far the messages that cannot be refused may take the queues of offline sessions.
	Ceiling int64
	// Offline and Connected are the bytes that such a session may hold however empty the pool is.
	Offline, Connected int64
}

// Reached reports whether any queue can be full when the stream has so many bytes.
func (b StorageBound) Reached(streamBytes int64) bool { return b.Pool.reached(streamBytes) }

// StorageLimit describes a limit on the storage of a stream, of its account or of a server.
type StorageLimit struct {
	// Limit and Free are in bytes. Limit is negative if there is none.
	Limit, Free int64
	// Others is the QueueStorage of the other accounts under the limit. Sessions and Connected count the sessions of all accounts under it.
	Others              int64
	Sessions, Connected int
}

const (
	// The sessions that are spared may together hold 1/sparedShare of the free storage.
	sparedShare = 4
	// Where other streams leave queues less than 1/negligibleShare of a limit, the queues are not why storage is short.
	negligibleShare = 16
	// LeafBoundDivisor bounds leaf queues, which lose messages when they exceed 1/LeafBoundDivisor of the room for queues.
	LeafBoundDivisor = 3
)

// QueueStorage returns the bytes that the stream stores only because they wait for sessions. Replicas may differ in it.
func (t *Table) QueueStorage() int64 { return max(t.stream.Bytes()-t.retained.Usage().Storage, 0) }

// StorageBound returns the bound that keeps the queues within some limits. Replicas may differ in it, so it is for a Batch to carry.
func (t *Table) StorageBound(limits ...StorageLimit) StorageBound {
	const none = math.MaxInt64
	own := t.QueueStorage()
	values := t.stream.Bytes() - own

	var mark, end, ceiling, offline, connected int64 = none, none, none, none, none
	for _, l := range limits {
		if l.Limit < 0 {
			continue
		}

		// A queued message only moves bytes from Free to own, so the marks also hold for the batches that are not applied yet.
		room := max(min(l.Free, math.MaxInt64/2)+own+l.Others, 0)

		// Leaf queues do not yield to sessions, so they count like another stream, and sessions share the rest of the room.
		var links int64
		if own+l.Others > room/4 { // otherwise the mark is far away, and the leaf queues need not be visited
			links = min(t.LeafQueueBytes()-t.UnevictableBytes(), own, room/LeafBoundDivisor)
		}
		rest := room - links
		mark = min(mark, links+rest/2-l.Others)
		end = min(end, links+rest/4*3-l.Others)
		ceiling = min(ceiling, max(links+rest/8*7-l.Others, l.Limit/negligibleShare))

		spared := max(l.Free, 0) / sparedShare
		offline = min(offline, spared/int64(max(l.Sessions, 1)))
		connected = min(connected, spared/int64(max(l.Connected, 1)))
	}
	if mark == none {
		return StorageBound{}
	}

	pool := Pool{End: max(values+end, 0), Size: max(end-mark, 1)}
	return StorageBound{Pool: pool, Ceiling: values + ceiling, Offline: offline, Connected: connected}
}

// values lists the fields in the order of their encoding. None is negative.
func (r *Room) values() [8]*int64 {
	s := &r.Storage
	return [...]*int64{&r.Memory.End, &r.Memory.Size, &r.LongestElsewhere, &s.Pool.End, &s.Pool.Size, &s.Ceiling, &s.Offline, &s.Connected}
}

func (r *Room) append(dst []byte) []byte {
	for _, v := range r.values() {
		dst = codec.AppendUvarints(dst, uint64(*v))
	}
	return dst
}

func readRoom(r *fields.Reader) (room Room) {
	for _, v := range room.values() {
		*v = int64(min(r.Uvarint(), math.MaxInt64))
	}
	return room
}
