package leafqueue

import (
	"iter"
	"slices"

	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file passes the news from an account's gateway on to the account's leaf connections (links).
//
// The gateway is this server's channel to the Raft leader of the session table, which stores the queues of all those
// links. Most of what it reports concerns one link, and goes to that link directly. Four events concern them all:
//
//	Attached          a leader has accepted the gateway       the links review whether they can have queues
//	SetParkedStreams  messages wait for a full stream         the links may ask their far ends to keep further ones
//	Unblocked         the gateway has room for operations     the links that have waited for room try again
//	Abandon           the table has forgotten the gateway     all links have lost their queues

// Attached is called when a leader of the session table has accepted the gateway, at the start and after each change of
// leader.
func (a *Account) Attached() {
	a.parkedStreams = gatewaywire.ParkedStreams{} // the new leader reports them anew
	a.server.ReviewSoon()                         // Account.assess may have waited for the attachment
}

// SetParkedStreams takes the leader's report of the streams that have parked messages.
func (a *Account) SetParkedStreams(streams gatewaywire.ParkedStreams) {
	a.parkedStreams = streams
	a.server.ReviewSoon() // the far ends may have to keep the messages of a stream, or to send them again
}

// block makes a link wait for Unblocked.
func (a *Account) block(l *link) {
	if !slices.Contains(a.blockedLinks, l) {
		a.blockedLinks = append(a.blockedLinks, l)
	}
}

// Unblocked is called when the gateway has confirmed operations, or may take messages again. It lets the blocked links
// try again.
func (a *Account) Unblocked() {
	for _, l := range a.blockedLinks {
		l.schedule()
	}
	a.blockedLinks = nil
}

// Abandon is called when the table no longer knows this server's gateway, for example because an operator has replaced
// the table by a backup. All links of the account on this server have then lost their queues, and their pending
// operations will never be confirmed.
func (a *Account) Abandon(abandoned iter.Seq[gateway.Abandoned]) {
	for h := range a.gateway.Conns[*queueHandle]() {
		h.lose()
	}
	// The gateway lists only the handles that have a queue or have asked for one. Any other handle may still wait for
	// an operation.
	for op := range abandoned {
		if h, isOfHandle := op.From.(*queueHandle); isOfHandle {
			h.abandonOperation()
		}
	}
	a.pendingOps, a.pendingFilterOps = 0, 0
}
