package forward

import (
	"slices"

	"weir/model/meta"
	"weir/spec/ident"
)

// SenderGroupsMax bounds the groups whose senders are tracked. It is above the number of streams that a cluster can have.
const SenderGroupsMax = 2 * meta.StreamsMax

// sender is another server that has passed messages for a group to this one, and has sent no barrier since.
type sender struct {
	server ident.Server
	// term is the Raft term in which its messages are accepted, or 0 once one has been returned.
	term uint64
	// claimUntil is the time of its last probe plus the wait that the probe reported. So its claim fades when it stops sending.
	claimUntil int64
}

// Accepts reports whether this server may accept a forwarded message. term is the one in which it leads the group, or 0 if it does not.
//
// After returning one message it returns all that follow until the sender sends a barrier; otherwise they would overtake it. It does
// the same after a change of term, because the sender may have passed later messages to a leader in between.
func (r *Relay) Accepts(from ident.Server, group ident.Group, term uint64) bool {
	senders := r.senders[group]
	for i := range senders {
		if s := &senders[i]; s.server == from {
			if s.term != term {
				s.term = 0
			}
			return s.term != 0
		}
	}
	if len(r.senders) >= SenderGroupsMax {
		clear(r.senders) // bounded memory takes priority over ordering
	}
	r.senders[group] = append(senders, sender{server: from, term: term})
	return term != 0
}

// unfairNanos is the difference between the waits on two servers from which one yields to the other.
const unfairNanos = int64(25e6)

// compareWait notes how long publishes wait on a server, and reports whether that server should yield to one where they wait longer. All
// connections may queue the same amount, so equal waits are equal shares. TCP alone would divide the leader's link by routes, and unevenly.
func (r *Relay) compareWait(from ident.Server, group ident.Group, waitedNanos int64) (yield bool) {
	claimUntil := r.env.Now() + waitedNanos
	senders := r.senders[group]
	for i := range senders {
		if senders[i].server == from {
			senders[i].claimUntil = claimUntil
		}
		yield = yield || senders[i].claimUntil > claimUntil+unfairNanos
	}
	return yield
}

// HandleBarrier handles a barrier of another server.
func (r *Relay) HandleBarrier(from ident.Server, group ident.Group) {
	if left := slices.DeleteFunc(r.senders[group], func(s sender) bool { return s.server == from }); len(left) > 0 {
		r.senders[group] = left
	} else {
		delete(r.senders, group)
	}
}

// ServerDown handles the end of the session with another server.
func (r *Relay) ServerDown(from ident.Server) {
	for group := range r.senders { // order-free: each group is changed by itself
		r.HandleBarrier(from, group)
	}
	r.leaderLost(from)
}
