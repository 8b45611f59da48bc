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

// repeats remembers the publishes that got a no-responders status although their stream exists. The zero value is ready to use.
type repeats struct {
	publishers map[publisher]*publishOrder
	count      int
	sweptAt    int64
}

// publishOrder numbers the messages of a publisher in the order of their first arrival.
type publishOrder struct {
	expected map[uint64]expectedRepeat // by fingerprint
	newest   uint64
	admitted uint64 // the highest number that may have been stored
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
	if r.count >= repeatsMax {
		return false
	}

	order := r.publishers[from]
	if order == nil {
		if r.publishers == nil {
			r.publishers = map[publisher]*publishOrder{}
		}
		order = &publishOrder{expected: map[uint64]expectedRepeat{}}
		r.publishers[from] = order
	}

	key := fingerprint(reply, payload)
	repeat, known := order.expected[key]
	if !known {
		r.count++
		order.newest++
		repeat.number = order.newest
	}
	repeat.refusedAt = now
	order.expected[key] = repeat
	return true
}

// admit reports whether a publish may be stored, which it may unless it is a repeat that a later message has overtaken.
func (r *repeats) admit(now int64, from publisher, reply, payload []byte) bool {
	if r.count == 0 {
		return true
	}
	r.sweep(now)
	order := r.publishers[from]
	if order == nil {
		return true
	}

	key := fingerprint(reply, payload)
	repeat, known := order.expected[key]
	if !known {
		order.newest++
		repeat.number = order.newest
	}
	if repeat.number < order.admitted {
		delete(order.expected, key) // if it comes once more, the application has asked for that
		r.count--
		return false
	}
	order.admitted = repeat.number

	// With no other repeat to order it against, forget it: a client with a fixed reply subject may send the same bytes anew.
	if known && len(order.expected) == 1 {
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
	for from, order := range r.publishers { // order-free: each by itself
		maps.DeleteFunc(order.expected, func(_ uint64, e expectedRepeat) bool { return now-e.refusedAt >= repeatNanos })
		r.count += len(order.expected)
		if len(order.expected) == 0 {
			delete(r.publishers, from)
		}
	}
}
