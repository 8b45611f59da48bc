package session

import (
	"slices"

	"weir/node/event"
	"weir/node/route"
)

// A client that publishes to one that falls behind is slowed down, for each message by stallNanos, or by stallHardNanos
// when the other is about to be closed, and by stallMaxNanos at most per step. The numbers are the reference server's.
const (
	stallNanos     = 2e6
	stallHardNanos = 5e6
	stallMaxNanos  = 10e6
)

// Congested reports that the client is close to being closed as too slow: three quarters of the pending bytes it may have
// wait to be sent.
func (s *Session) Congested() bool { return congested(s.PendingBytes(), s.config.PendingBytesMax) }

func congested(pending, limit int) bool { return pending > limit/4*3 }

// slowDown makes the client that published to this one wait when this one is congested. The server itself, which paces
// deliveries by other means, is not slowed down.
func (s *Session) slowDown(publisher event.ConnID) {
	if publisher == 0 || publisher == s.params.ID || !s.Congested() {
		return
	}
	from := s.host.Session(publisher)
	if from == nil {
		return
	}
	from.wait(s.stallNanos())
}

// stallNanos is how long a client that publishes to this one, which is congested, waits for each message.
func (s *Session) stallNanos() int64 {
	if s.PendingBytes() > s.config.PendingBytesMax/8*7 {
		return stallHardNanos
	}
	return stallNanos
}

// Stall makes the client, which publishes faster than another server takes, wait.
func (s *Session) Stall() { s.wait(stallNanos) }

// Read has the connection read, or not read any more, because what it has sent takes long.
func (s *Session) Read(order event.Reading) {
	if s.reason == 0 {
		s.begin()
		s.orders.Reading = order
	}
}

func (s *Session) wait(nanos int64) {
	if s.reason == 0 {
		s.begin()
		s.stats.Stalls++
		s.orders.StallNanos = min(s.orders.StallNanos+nanos, stallMaxNanos)
	}
}

// A client for which more than one part in behindShare of the pending bytes it may have waits is behind, until less than
// one part in caughtUpShare does. It is slow when Congested, until less than one part in steadyShare waits.
const (
	behindShare   = 4
	caughtUpShare = 8
	steadyShare   = 2
)

// lagging lists the subscriptions that other servers know to be behind.
type lagging struct {
	subs []*route.Sub
	// ended counts those in subs that have been unsubscribed. Invariant: 2*ended <= len(subs).
	ended int
}

// fallBehind lets the other servers of the cluster know that the client does not keep up with a message of theirs, so that
// streams there hold back what they have for it, and clients there that publish to a slow one are slowed down.
func (l *lagging) fallBehind(table *route.Table, sub *route.Sub, pending, limit int) {
	lag := route.KeepsUp
	switch {
	case congested(pending, limit):
		lag = route.Slow
	case pending > limit/behindShare:
		lag = route.Behind
	}
	if lag <= sub.Lag() || !sub.Active() {
		return
	}
	if sub.Lag() == route.KeepsUp {
		l.subs = append(l.subs, sub)
	}
	table.SetLag(sub, lag)
}

// catchUp takes that back.
func (l *lagging) catchUp(table *route.Table, pending, limit int) {
	if len(l.subs) == 0 || pending >= limit/steadyShare {
		return
	}
	if pending < limit/caughtUpShare {
		for _, sub := range l.subs {
			if sub.Active() {
				table.SetLag(sub, route.KeepsUp)
			}
		}
		clear(l.subs)
		l.subs, l.ended = l.subs[:0], 0
		return
	}
	for _, sub := range l.subs {
		if sub.Active() && sub.Lag() == route.Slow {
			table.SetLag(sub, route.Behind)
		}
	}
}

// forget notes that one of the subscriptions has ended. They are removed together once they are half of the
// list, so that a client with many ends in linear time.
func (l *lagging) forget() {
	if l.ended++; 2*l.ended > len(l.subs) {
		l.subs = slices.DeleteFunc(l.subs, func(sub *route.Sub) bool { return !sub.Active() })
		l.ended = 0
	}
}
