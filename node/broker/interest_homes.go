package broker

import (
	"cmp"
	"maps"
	"slices"

	"weir/node/broker/subs"
	"weir/node/internal/peers"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Clients of a server without JetStream still need streams and the API. JetStream servers announce those subjects to it as members of one
// queue group, so exactly one gets each message and handles it as if it had been published there. The stream's leader has priority, which
// keeps a publisher's messages in order and behind its subscriptions; without a leader another server answers with an error. Nothing is
// counted unless such a server is connected.
//
// A stream's own subjects also name its group, so that publishes can take the relay, which keeps their order across leader changes. They
// carry the stream's name too, because the right to purge a stream, which allows a rollup, goes by that name.

// homeCount counts subscriptions of JetStream to one pattern, and those of them whose stream is led here. Invariant: Led <= Count.
type homeCount struct {
	Count, Led int
	// Own counts those that are a stream's own, and Streams is the sum of their groups. So if Own is 1, Streams names that stream.
	Own     int
	Streams int64
}

// homes holds the subjects announced to servers without JetStream.
type homes struct {
	coreServers []ident.Server        // those servers, in the order of their sessions
	taken       map[homeKey]homeCount // nil if there are none
	// names has the name of each stream that captures subjects, whether or not such a server is connected.
	names map[ident.Group]string
}

// homeKey is a pattern in an account.
type homeKey struct{ account, pattern string }

func (k homeKey) compare(o homeKey) int {
	return cmp.Or(cmp.Compare(k.account, o.account), cmp.Compare(k.pattern, o.pattern))
}

// shown returns the announcement of a pattern.
func (h *homes) shown(k homeKey, c homeCount) subs.Interest {
	i := subs.Interest{Pattern: k.pattern, Queue: subs.HomeGroup, Count: uint64(min(c.Count, 1)), First: c.Led > 0}
	if c.Count == 1 {
		i.Stream = ident.Group(c.Streams)
	}
	if c.Own == 1 {
		i.StreamName = h.names[ident.Group(c.Streams)]
	}
	return i
}

// announceHomes announces JetStream's subjects to a newly connected server without JetStream. list names them.
func (x *exchange) announceHomes(p *peers.Peer, list func(add func(account, pattern string, by homeCount))) {
	h := &x.homes
	if h.taken == nil {
		h.taken = map[homeKey]homeCount{}
		list(x.changeHome)
	}
	h.coreServers = append(h.coreServers, p.ID)
	for _, k := range slices.SortedFunc(maps.Keys(h.taken), homeKey.compare) {
		shown := h.shown(k, h.taken[k])
		x.named[k.account].announce(p.ID, &shown)
	}
}

// leave undoes announceHomes.
func (x *exchange) leave(id ident.Server) {
	h := &x.homes
	h.coreServers = slices.DeleteFunc(h.coreServers, func(server ident.Server) bool { return server == id })
	if len(h.coreServers) == 0 {
		h.taken = nil
	}
}

// changeHome adjusts the counts of a JetStream subject and announces the change.
func (x *exchange) changeHome(account, pattern string, by homeCount) {
	h := &x.homes
	if h.taken == nil {
		return
	}
	k := homeKey{account, pattern}
	before := h.taken[k]
	after := homeCount{before.Count + by.Count, before.Led + by.Led, before.Own + by.Own, before.Streams + by.Streams}
	assert.True(after.Led >= 0 && after.Led <= after.Count, "0 <= led here <= taken", uint64(after.Led), uint64(after.Count))
	h.taken[k] = after
	if after.Count == 0 {
		delete(h.taken, k)
	}
	shown := h.shown(k, after)
	if shown == h.shown(k, before) {
		return
	}
	for _, server := range h.coreServers {
		x.named[account].announce(server, &shown)
	}
}
