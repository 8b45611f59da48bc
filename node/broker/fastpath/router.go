// Package fastpath routes what clients of a server send each other, without its engine.
//
// Most core NATS messages involve only a publisher and subscribers on the same server. While the engine is idle, any number of routers may
// handle such messages concurrently, one per publisher. Subscriptions do not change meanwhile. Each client's output is collected in a
// parcel, which the owner hands over once everything is routed. Parcels for one client are handed over sequentially.
//
// Clients cannot tell a router from the engine. It stops at the first operation that needs more: a subject that a stream, the API,
// another server or another account receives, response permissions, or a reply to the publisher. The engine handles that operation
// and all later ones, so each subscription receives the messages of one publisher in order.
package fastpath

import (
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// The bounds of what a router handles at once: the engine waits meanwhile.
const (
	// DeliveriesMax bounds the deliveries. The last message may exceed it.
	DeliveriesMax = 4096
	// BytesMax bounds their size in the same way.
	BytesMax = 4 << 20
	// MessageBytesMax bounds the size of all copies of one message. The engine handles a larger one, because it checks max_pending after
	// each copy.
	MessageBytesMax = 32 << 20
)

// Router routes messages of one publisher at a time. It is not safe for concurrent use.
type Router struct {
	finder subs.Finder
	random subs.Random
	buffer func() []byte

	from       *session.Session
	dispatch   session.Dispatch
	deliveries int
	bytes      int
	parcels    []session.Parcel
	at         map[ident.Conn]int // the parcel of each client
	// last caches the match of the previous subject, and places the parcels of its plain subscriptions: most publishers keep to one
	// subject.
	last   *subs.Result
	places []int

	unflushed []*session.Session // publishers whose traffic FlushStats has yet to count
}

// New returns a router. Random decides between members of queue groups; buffer returns a buffer for bytes that are sent to a client, nil is
// one.
func New(random subs.Random, buffer func() []byte) *Router {
	return &Router{random: random, buffer: buffer, at: map[ident.Conn]int{}}
}

// Route routes as many leading operations of a client as it can, and returns their number. The caller must then deliver the Parcels and
// call Finish.
func (r *Router) Route(from *session.Session, ops []wire.Op) int {
	r.from, r.deliveries, r.bytes = from, 0, 0
	for i := range ops {
		if r.deliveries >= DeliveriesMax || r.bytes >= BytesMax || !r.publish(&ops[i]) {
			return i
		}
	}
	return len(ops)
}

// Parcels returns the collected output, one parcel per client.
func (r *Router) Parcels() []session.Parcel { return r.parcels }

// Finish counts what the publisher has sent, once everything is handed over. The publisher had to wait so often because clients are
// congested.
func (r *Router) Finish(now event.Time, stalls int) {
	r.dispatch.Stalls = uint64(stalls)
	if r.dispatch.InMsgs > 0 && r.from.FastPath().Sent(now, &r.dispatch) {
		r.unflushed = append(r.unflushed, r.from)
	}
	for i := range r.parcels {
		r.parcels[i].Close()
	}
	clear(r.at)
	r.from, r.last, r.dispatch, r.parcels = nil, nil, session.Dispatch{}, r.parcels[:0]
}

// FlushStats adds the routed traffic to the accounts' statistics. It must be called before the engine runs or the statistics are read.
func (r *Router) FlushStats() {
	for _, s := range r.unflushed {
		s.FastPath().FlushStats()
	}
	clear(r.unflushed)
	r.unflushed = r.unflushed[:0]
}

// publish routes a message, or reports false and leaves it to the engine.
func (r *Router) publish(op *wire.Op) bool {
	if !r.from.FastPath().Routable(op) {
		return false
	}
	found, direct, hit := r.finder.Find(r.from.Table(), op.Subject)
	if !direct || found.Empty() && r.from.FastPath().WantsNoResponders(op) || !r.allTake(found) {
		return false
	}
	if size := len(op.Subject) + len(op.Reply) + len(op.Header) + len(op.Payload); int64(size)*int64(len(found.Plain)+len(found.Groups)) > MessageBytesMax {
		return false
	}
	r.dispatch.Matches++
	if hit {
		r.dispatch.Hits++
	}
	r.dispatch.InMsgs++
	r.dispatch.InBytes += uint64(len(op.Header) + len(op.Payload))
	if found != r.last || !hit {
		r.last, r.places = found, r.places[:0]
		for _, sub := range found.Plain {
			r.places = append(r.places, r.parcelOf(sub))
		}
	}
	for i, sub := range found.Plain {
		r.add(r.places[i], sub, op)
	}
	for i := range found.Groups {
		members := found.Groups[i].Members
		chosen := members[0]
		if len(members) > 1 {
			chosen = members[r.random.Uint64()%uint64(len(members))]
		}
		r.add(r.parcelOf(chosen), chosen, op)
	}
	return true
}

// allTake reports whether all subscriptions take the message without the engine, so that every member of a group is equally likely to get it.
func (r *Router) allTake(found *subs.Result) bool {
	for _, sub := range found.Plain {
		if !sub.Receiver.(*session.Session).FastPath().Accepts(sub, r.from) {
			return false
		}
	}
	for i := range found.Groups {
		for _, sub := range found.Groups[i].Members {
			if !sub.Receiver.(*session.Session).FastPath().Accepts(sub, r.from) {
				return false
			}
		}
	}
	return true
}

// parcelOf returns the index of the parcel for the client of a subscription.
func (r *Router) parcelOf(sub *subs.Sub) int {
	at, open := r.at[sub.Conn]
	if open {
		return at
	}
	at = len(r.parcels)
	r.at[sub.Conn] = at
	if at < cap(r.parcels) {
		r.parcels = r.parcels[:at+1] // with the memory of an earlier one
	} else {
		r.parcels = append(r.parcels, session.Parcel{})
	}
	r.parcels[at].Open(sub.Receiver.(*session.Session), r.buffer())
	return at
}

func (r *Router) add(parcel int, sub *subs.Sub, op *wire.Op) {
	p := &r.parcels[parcel]
	before := len(p.Bytes)
	r.dispatch.OutBytes += uint64(p.Add(sub, op))
	r.dispatch.OutMsgs++
	r.deliveries++
	r.bytes += len(p.Bytes) - before
}
