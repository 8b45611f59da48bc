package leafqueue

import (
	"iter"
	"slices"

	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file passes the news from an account's gateway on to the account's leaf connections (links).
//
// The gateway is this server's client of the session table, the replicated state machine that stores the links' queues
// of MQTT messages. Most reports concern one link, and go to that link directly. Four events concern all links, and the
// MQTT service calls a method for each:
//
//	method            what has happened                    what the links do
//	Attached          a leader has accepted the gateway    check again whether they can have queues
//	SetParkedStreams  a stream is full, or has room again  ask their far ends to pause or resume its messages
//	Unblocked         the gateway has room for operations  try again, if they have waited for room
//	Abandon           the table has forgotten the gateway  give up their queues, and take them anew
//
// The first two only request a review, in which each link compares its state with the present facts (review.go).

// Attached is called when a leader of the session table has accepted the gateway, at the start and after each change of
// leader.
func (a *Account) Attached() {
	a.parkedStreams = gatewaywire.ParkedStreams{} // the new leader reports them anew
	a.server.ReviewSoon()                         // a starting server may have waited for this to offer queues
}

// SetParkedStreams is called with the leader's list of the streams that have parked messages. A parked message is
// stored in the session table until its stream has room.
func (a *Account) SetParkedStreams(streams gatewaywire.ParkedStreams) {
	a.parkedStreams = streams
	a.server.ReviewSoon() // the far ends may have to hold back new messages for a stream, or resume sending them
}

// wakeWhenUnblocked registers a link, which the next call of Unblocked schedules.
func (a *Account) wakeWhenUnblocked(l *link) {
	if !slices.Contains(a.blockedLinks, l) {
		a.blockedLinks = append(a.blockedLinks, l)
	}
}

// Unblocked is called when the gateway has confirmed operations, or may take messages again. It wakes the links that
// have waited for that.
func (a *Account) Unblocked() {
	for _, l := range a.blockedLinks {
		l.schedule()
	}
	a.blockedLinks = nil
}

// Abandon is called when the table no longer knows this server's gateway, for example because an operator has replaced
// the table by a backup. All links of the account on this server have then lost their queues, and their pending
// operations will never be confirmed. abandoned yields those operations.
func (a *Account) Abandon(abandoned iter.Seq[gateway.Abandoned]) {
	// A handle is a link's claim to its queue. The gateway lists the handles that have a queue or have asked for one.
	for h := range a.gateway.Conns[*queueHandle]() {
		h.lose()
	}
	// A handle without a queue is not in that list, but it too may be waiting for the outcome of an operation.
	for op := range abandoned {
		if h, isOfHandle := op.From.(*queueHandle); isOfHandle {
			h.forgetPendingOps()
		}
	}
	// These counts normally fall with each confirmation, and none will come.
	a.pendingOps, a.pendingFilterOps = 0, 0
}
