package delivery

import (
	"weir/model/consumer"
	"weir/spec/ident"
)

// That a delivery was sent does not show that it has arrived, and neither does the commit of a later entry, because Raft's frames overtake
// the deliveries that wait for a route. Only a round trip behind the delivery shows that, on the same lane and in the same session.
//
// One round trip answers for everything that was sent before it began. So all consumers share the round trips to a server, and at most one
// is under way at a time.

// Session is a process of a server together with this server's route session to it. Frames are lost only when their session ends.
type Session struct {
	consumer.Outlet
	// Began is the monotonic time at which the session began. It is 0 for this server itself.
	Began int64
}

// Peer is what this server knows of a server, which may be itself. Without a session, it is the zero value.
type Peer struct {
	Session
	// Leaving says that the server has announced its stop, and Silent that nothing has come from it for an election timeout.
	Leaving, Silent bool
}

// RoundTripEnv is the part of Env that reaches other servers.
type RoundTripEnv interface {
	// Peer returns the present state of a server.
	Peer(server ident.Server) Peer
	// RoundTrip calls done, possibly at once, when another server has handled all messages that it was sent, however long that takes.
	// answered is false if the session ends first, or if the server cannot be asked.
	RoundTrip(server ident.Server, done func(answered bool))
}

// moment orders events against round trips. A time would not do, because it stands still during a step.
type moment uint64

// tripResult says whether a server has answered a round trip that began after some moment.
type tripResult uint8

const (
	tripPending tripResult = iota
	tripAnswered
	// tripFailed: the session has ended, the server is silent, or it could not be asked.
	tripFailed
)

// roundTrips are those of one Dispatcher.
type roundTrips struct {
	env    RoundTripEnv
	self   consumer.Outlet
	latest moment
	to     map[ident.Server]*trips
	// ended is set whenever a round trip ends. The owner clears it when it has resumed the consumers that wait.
	ended bool
}

// trips are the round trips in one session. Each moment is that at which a round trip began, or 0.
type trips struct {
	Session
	underWay, answered, failed moment
	// again says that the round trip under way began too early for somebody.
	again bool
}

// now returns a moment that is later than all round trips so far, and earlier than all further ones.
func (r *roundTrips) now() moment {
	r.latest++
	return r.latest
}

// result tells whether a round trip that began after a moment has been answered in a session. This server itself has always answered.
func (r *roundTrips) result(s Session, after moment) tripResult {
	if s.Outlet == r.self {
		return tripAnswered
	}

	t := r.to[s.Server]
	known := t != nil && t.Session == s
	switch peer := r.env.Peer(s.Server); {
	case known && t.answered > after:
		return tripAnswered
	case known && t.failed > after, peer.Session != s, peer.Silent:
		return tripFailed
	}
	return tripPending
}

// ask is result, but also sees to it that a pending round trip takes place.
func (r *roundTrips) ask(s Session, after moment) tripResult {
	if result := r.result(s, after); result != tripPending {
		return result
	}

	t := r.to[s.Server]
	if t == nil || t.Session != s {
		t = &trips{Session: s}
		r.to[s.Server] = t
	}
	switch {
	case t.underWay == 0:
		r.begin(t)
	case t.underWay < after:
		t.again = true
	}
	return tripPending
}

func (r *roundTrips) begin(t *trips) {
	t.underWay, t.again = r.now(), false
	r.env.RoundTrip(t.Server, func(answered bool) {
		if answered {
			t.answered = t.underWay
		} else {
			t.failed = t.underWay
		}
		t.underWay = 0
		r.ended = true
		if answered && t.again {
			r.begin(t)
		}
	})
}
