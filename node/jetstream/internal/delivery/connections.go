package delivery

// A reader that has lost its server comes back on a new connection. So a connection that the leader has known for long belongs to no such
// reader, however many pull requests it sends, and one round trip after its first request is enough for all of them (carriers.go).

// connectionsMax bounds the connections that are remembered. A connection that has been forgotten costs one more round trip.
const connectionsMax = 1 << 14

// connection identifies a client connection, for as long as the session with its server lasts.
type connection struct {
	Session
	client uint64
}

// connections has the moment at which each connection was first seen. The zero value knows of none.
type connections struct{ seen map[connection]moment }

// note records that a connection exists now, and returns the earliest moment at which it is known to have existed.
func (cs *connections) note(c connection, now moment) moment {
	if first, known := cs.seen[c]; known {
		return first
	}
	if cs.seen == nil || len(cs.seen) >= connectionsMax {
		cs.seen = map[connection]moment{}
	}
	cs.seen[c] = now
	return now
}
