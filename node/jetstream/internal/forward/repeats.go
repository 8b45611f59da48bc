package forward

import (
	"hash/crc32"
	"maps"

	"weir/spec/ident"
)

// Clients answer a no-responders status by repeating the publish, without telling the application. That carries a synchronous publisher
// through an outage. But an asynchronous one has gone on meanwhile, and if the stream has come back its repeat would be stored behind later
// messages. Such a repeat keeps its reply subject, by which it is recognized and refused.

const (
	// repeatsMax bounds the publishes that are remembered. Further ones get an error instead of the status.
	repeatsMax = 1 << 17
	// repeatNanos is how long they are remembered at least. A repeat is sent within a second, but its connection may be slow.
	repeatNanos = int64(60e9)
)

// publisher is a connection that publishes to a stream.
type publisher struct {
	conn   ident.Conn
	stream ident.Group
}

// unknownStream stands for the stream of a publish that none has captured while the catalog was catching up. The repeat shows which it is.
const unknownStream = ^ident.Group(0)

// repeats remembers the publishes that got a no-responders status although their stream may exist. The zero value is ready to use.
type repeats struct {
	publishers map[publisher]*publishOrder
	count      int
	sweptAt    int64
	newest     uint64 // messages are numbered in the order of their first arrival
}

// publishOrder has the numbers of the messages of a publisher.
type publishOrder struct {
	expected map[uint64]expectedRepeat // by fingerprint
	admitted uint64                    // the highest number that may have been stored
}

type expectedRepeat struct {
	number    uint64
	refusedAt int64
}

func fingerprint(reply, payload []byte) uint64 {
	return uint64(crc32.ChecksumIEEE(reply))<<32 | uint64(crc32.ChecksumIEEE(payload))
}

// expect remembers a publish that is about to get the status. It returns false if there is no room.
func (r *repeats) expect(now int64, from publisher, reply, payload []byte) bool {
	r.sweep(now)
	// Those of an unknown stream may all be core requests, and must leave room for the others.
	if r.count >= repeatsMax || from.stream == unknownStream && r.count >= repeatsMax/2 {
		return false
	}

	key := fingerprint(reply, payload)
	order := r.orderOf(from, key)
	repeat, known := order.expected[key]
	if !known {
		r.count++
		r.newest++
		repeat.number = r.newest
	}
	repeat.refusedAt = now
	order.expected[key] = repeat
	return true
}

// uncaptured returns the expected repeats of a connection whose stream is unknown.
func (r *repeats) uncaptured(conn ident.Conn) map[uint64]expectedRepeat {
	if order := r.publishers[publisher{conn, unknownStream}]; order != nil {
		return order.expected
	}
	return nil
}

// orderOf returns the order of a publisher, which takes over the message with that fingerprint if its stream was unknown.
func (r *repeats) orderOf(from publisher, key uint64) *publishOrder {
	order := r.publishers[from]
	if order == nil {
		if r.publishers == nil {
			r.publishers = map[publisher]*publishOrder{}
		}
		order = &publishOrder{expected: map[uint64]expectedRepeat{}}
		r.publishers[from] = order
	}

	uncaptured := r.uncaptured(from.conn)
	if repeat, found := uncaptured[key]; found {
		delete(uncaptured, key)
		if _, twice := order.expected[key]; twice { // the broker also reports the status of a stream that is down
			r.count--
		} else {
			order.expected[key] = repeat
		}
	}
	return order
}

// admit reports whether a publish may be stored, which it may unless it is a repeat that a later message has overtaken.
func (r *repeats) admit(now int64, from publisher, reply, payload []byte) bool {
	if r.count == 0 {
		return true
	}
	r.sweep(now)
	if r.publishers[from] == nil && len(r.uncaptured(from.conn)) == 0 {
		return true
	}

	key := fingerprint(reply, payload)
	order := r.orderOf(from, key)
	repeat, known := order.expected[key]
	if !known {
		r.newest++
		repeat.number = r.newest
	}
	if repeat.number < order.admitted {
		delete(order.expected, key) // if it comes once more, the application has asked for that
		r.count--
		return false
	}
	order.admitted = repeat.number

	// With no other repeat to order it against, forget it: a client with a fixed reply subject may send the same bytes anew.
	if known && len(order.expected) == 1 && len(r.uncaptured(from.conn)) == 0 {
		delete(r.publishers, from)
		r.count--
	}
	return true
}

// sweep forgets old publishes, once in repeatNanos.
func (r *repeats) sweep(now int64) {
	if now-r.sweptAt < repeatNanos {
		return
	}

	r.sweptAt, r.count = now, 0
	for _, order := range r.publishers { // order-free: each by itself
		maps.DeleteFunc(order.expected, func(_ uint64, e expectedRepeat) bool { return now-e.refusedAt >= repeatNanos })
		r.count += len(order.expected)
	}
	maps.DeleteFunc(r.publishers, func(from publisher, order *publishOrder) bool {
		return len(order.expected)+len(r.uncaptured(from.conn)) == 0
	})
}
