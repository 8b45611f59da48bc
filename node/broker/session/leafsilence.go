package session

import (
	"fmt"
	"time"

	"weir/node/event"
	"weir/transport/wire"
)

// A server that loses power closes nothing, and the ping interval finds that out after minutes. If either side of a link is a cluster,
// another server could take over long before, so such a link is closed when it falls silent. Between two single servers nothing would be
// gained, and what is in flight would be lost.
//
// A PING cannot tell a dead link from a thin one, because it waits behind the messages before it. So two Weir servers agree on heartbeats,
// which each sends unasked: whatever a heartbeat waits behind is a sign of life itself. Other servers are pinged, and get the time that
// the bytes before the PING need on a very thin link.

const (
	// shortestHeartbeat is the heartbeat interval at the default ping interval. A longer ping interval holds heartbeatsPerPing of them.
	shortestHeartbeat = 3 * time.Second
	longestHeartbeat  = time.Hour
	heartbeatsPerPing = 40
	// silentHeartbeats is the number of intervals without a byte after which a link is closed.
	silentHeartbeats = 5
	// slowestByte is the time that a byte takes on the thinnest link that is provided for, 8 kbit/s.
	slowestByte = time.Millisecond
)

// silence tracks the signs of life of a link.
type silence struct {
	// interval is the time between two checks, and checkAt the monotonic time of the next; 0 if there are none.
	interval time.Duration
	checkAt  int64
	// heartbeats is set if both servers send them.
	heartbeats bool

	// heardAt is the monotonic time at which bytes last arrived. heardBefore is what it was when the current interval began. The time of
	// that beginning cannot take its place, because bytes may arrive after a check without the clock having advanced.
	heardAt, heardBefore int64
	// paused is set while this server does not read the link.
	paused bool
	// missed counts the intervals in a row without any. Unlike a time, it does not grow while this process is suspended.
	missed int

	// unanswered counts PINGs without a PONG. written, pinged and confirmed are offsets in the output: of what the host has taken, of the
	// latest PING, and of the latest one that the other server is known to have read.
	unanswered                 int
	written, pinged, confirmed int64
}

// taken follows the output that the host takes.
func (q *silence) taken(out *event.ConnOut, now int64) {
	q.written += int64(len(out.Bytes))
	if out.Reading != event.Unchanged {
		q.paused, q.heardAt = out.Reading == event.Paused, now
	}
}

// ping records a PING at the end of output that the host has yet to take.
func (q *silence) ping(untaken int) {
	q.unanswered++
	q.pinged = q.written + int64(untaken)
}

func (q *silence) pong() {
	q.unanswered = max(q.unanswered-1, 0)
	if q.unanswered == 0 {
		q.confirmed = q.pinged
	}
}

// limit returns how long the other server may send nothing.
func (q *silence) limit() time.Duration {
	limit := silentHeartbeats * q.interval
	if !q.heartbeats {
		limit += time.Duration(q.pinged-q.confirmed) * slowestByte
	}
	return limit
}

// checkSilenceEvery sets the interval of the checks, which begin when the link is established.
func (l *leaf) checkSilenceEvery(interval time.Duration) {
	l.silence.interval = min(max(interval, shortestHeartbeat), longestHeartbeat)
}

// ownHeartbeat returns the interval that follows from this server's configuration.
func (l *leaf) ownHeartbeat() time.Duration {
	s := l.session
	return time.Duration(s.config.pingInterval(&s.params)) / heartbeatsPerPing
}

// agreeOnHeartbeats handles the CONNECT of an accepted link. The side that dials chooses, because it may pay for each byte.
func (l *leaf) agreeOnHeartbeats(c *wire.LeafConnect) {
	l.silence.heartbeats = c.WeirHeartbeat > 0
	clustered := c.Cluster != "" && c.Cluster != c.Name // a single server gives its own name
	if l.silence.heartbeats {
		l.checkSilenceEvery(c.WeirHeartbeat)
	} else if clustered {
		l.checkSilenceEvery(l.ownHeartbeat())
	}
}

// scheduleSilenceCheck begins an interval, if the link has checks.
func (l *leaf) scheduleSilenceCheck() {
	if q := &l.silence; q.interval > 0 {
		q.checkAt, q.heardBefore = l.session.step.Mono+int64(q.interval), q.heardAt
	}
}

// checkSilence closes the link if it has been silent for too long, and otherwise sends a heartbeat or a PING. Extra calls are harmless.
func (l *leaf) checkSilence() {
	s, q := l.session, &l.silence
	if q.checkAt == 0 || s.step.Mono < q.checkAt {
		return
	}

	q.missed++
	if l.heardSince(q.heardBefore) {
		q.missed = 0
	}
	l.scheduleSilenceCheck()

	switch lasted := time.Duration(q.missed) * q.interval; {
	case lasted >= q.limit():
		l.order().Warning = fmt.Sprintf("Leafnode connection to %q has been silent for %v, and is closed so that another can take over", l.remote.name, lasted)
		s.abort() // a flush would delay the next attempt by the write deadline
		s.Close(wire.StaleConnection, "")
	case q.heartbeats:
		s.begin()
		s.out = wire.AppendOK(s.out)
	case q.unanswered == 0:
		s.begin()
		s.out = wire.AppendPing(s.out)
		s.timers.pinged = s.step.Mono
		q.ping(s.untakenBytes())
	}
}

// pongMayBeQueued reports whether the link has shown life while its PINGs went unanswered. They or their PONGs then wait behind messages.
func (l *leaf) pongMayBeQueued(pingIntervalNanos int64) bool {
	s := l.session
	patience := pingIntervalNanos * int64(s.config.pingsOut(&s.params))
	return l.heardSince(s.step.Mono - patience)
}

// heardSince reports whether bytes have arrived since a monotonic time, or may have while the link is not read.
func (l *leaf) heardSince(at int64) bool {
	return l.silence.heardAt > at || l.silence.paused || l.session.reading.awaitsMemory
}

// PingLink sends a PING behind the output that is queued for an established link. If the link has closed, that PING stays unanswered.
func (s *Session) PingLink() {
	if s.reason != 0 {
		s.leaf.silence.unanswered++
		return
	}
	s.sendPing(s.step.Mono)
}

// PingsAnswered reports whether the far end of a link has answered every PING, and so has processed the output before them.
func (s *Session) PingsAnswered() bool { return s.leaf.silence.unanswered == 0 }

// Receiving records that a part of a message has arrived.
func (s *Session) Receiving() {
	if l := s.leaf; l != nil && l.linked {
		l.silence.heardAt = s.step.Mono
		s.table.Leafs.ReceivedAt = s.step.Mono
	}
}
