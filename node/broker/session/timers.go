package session

import (
	"weir/node/auth"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/transport/wire"
)

const (
	// firstPingNanos is when a client is pinged after CONNECT, to measure the round trip.
	firstPingNanos = 2e9
	// firstPingSpread limits the jitter of the first ping to 1/firstPingSpread of its delay.
	firstPingSpread = 5
	// roundTripAgeNanos is the age at which a measured round trip is too old.
	roundTripAgeNanos = 3600 * 1e9
)

// timers holds the deadlines of a session in monotonic nanoseconds.
type timers struct {
	// authAt is the deadline for the first operation, or 0. It also applies to clients that need no credentials, since they may still send
	// some.
	authAt int64
	// endAt and accountEndAt are the expiry times of the user and the account, or 0.
	endAt, accountEndAt int64
	// pingAt is the time of the next liveness check. It is 0 for an MQTT client without a keep alive.
	pingAt int64
	// lastIn is the time of the last operation other than PONG.
	lastIn int64
	// opened is when the session began.
	opened int64
	// pinged is when the last ping was sent; 0 before the first.
	pinged int64
	// outstanding counts pings without an answer.
	outstanding int
	// roundTrip is the last measured round trip, 0 before CONNECT, and measured is when it ended.
	roundTrip, measured int64
}

// start sets the ping interval and the authentication timeout, which may be 0.
func (t *timers) start(now, pings, credentials int64) {
	t.opened, t.lastIn = now, now
	t.pingAt = now + pings
	if credentials != 0 {
		t.authAt = now + credentials
	}
}

// connected schedules the first ping. Until its PONG, the duration of the handshake stands in for the round-trip time.
func (t *timers) connected(now, pings int64, random uint64) {
	t.authAt = 0
	t.roundTrip, t.measured = max(now-t.opened, 1), now
	first := min(pings, firstPingNanos)
	t.pingAt = now + first
	if spread := uint64(first / firstPingSpread); spread > 0 {
		t.pingAt += int64(random % spread)
	}
}

func (t *timers) pong(now int64) {
	t.outstanding = 0
	if t.pinged != 0 {
		t.roundTrip, t.measured = max(now-t.pinged, 1), now
	}
}

// Deadline returns the monotonic time at which Tick must be called, or 0 for never.
func (s *Session) Deadline() int64 {
	if s.reason != 0 {
		return 0
	}
	var leafAt int64
	if s.leaf != nil {
		leafAt = step.Earliest(s.leaf.gateway.deadline(), s.leaf.silence.checkAt)
	}
	return step.Earliest(s.timers.pingAt, s.timers.authAt, s.timers.endAt, s.timers.accountEndAt, leafAt)
}

// Tick handles expired deadlines. Extra calls are harmless.
func (s *Session) Tick() {
	if s.reason != 0 {
		return
	}
	now := s.step.Mono
	if s.Throttled() || s.reading.awaitsMemory {
		s.timers.excuseSilence(now)
	}
	if s.timers.authAt != 0 && now >= s.timers.authAt {
		s.Close(wire.AuthenticationTimeout, "Authentication Timeout")
		return
	}
	if s.timers.endAt != 0 && now >= s.timers.endAt {
		s.Close(wire.AuthenticationExpired, "User Authentication Expired")
		return
	}
	if s.timers.accountEndAt != 0 && now >= s.timers.accountEndAt {
		s.Close(wire.AuthenticationExpired, "Account Authentication Expired")
		return
	}
	if s.leaf != nil {
		s.leaf.expireGatewayReplies(now)
		s.leaf.checkSilence()
	}
	if s.mqtt != nil {
		s.mqtt.checkKeepAlive()
		return
	}
	if now < s.timers.pingAt || s.reason != 0 {
		return
	}
	interval := s.config.pingInterval(&s.params)
	s.timers.pingAt = now + interval
	if s.handshaking || s.leaf != nil && !s.leaf.linked {
		return // a PING would corrupt the handshake, which has its own deadline
	}
	stale := s.timers.pinged == 0 || now-s.timers.pinged > roundTripAgeNanos
	// A leaf connection is always pinged: s2_auto needs the round-trip time, and the other server may hear nothing else.
	if now-s.timers.lastIn < interval && !stale && s.leaf == nil {
		return
	}
	if s.timers.outstanding >= s.config.pingsOut(&s.params) && (s.leaf == nil || !s.leaf.pongMayBeQueued(interval)) {
		s.Close(wire.StaleConnection, "Stale Connection")
		return
	}
	s.sendPing(now)
	s.checkPending()
}

// MeasureRoundTrip sends a PING now, unless one is outstanding.
func (s *Session) MeasureRoundTrip() {
	if s.reason == 0 && s.connected && s.timers.outstanding == 0 && s.mqtt == nil {
		s.sendPing(s.step.Mono)
	}
}

func (s *Session) sendPing(now int64) {
	s.begin()
	s.out = wire.AppendPing(s.out)
	s.timers.outstanding++
	s.timers.pinged = now
	if s.leaf != nil {
		s.leaf.silence.ping(s.untakenBytes())
	}
}

// Traffic counts messages and bytes.
type Traffic struct {
	// InMsgs and InBytes count published messages, including headers.
	InMsgs, InBytes uint64
	// OutMsgs and OutBytes count delivered messages.
	OutMsgs, OutBytes uint64
	// Control counts those of an account's InMsgs that were acks, pulls and other requests to the server.
	Control uint64
}

func (t *Traffic) in(bytes int) {
	t.InMsgs++
	t.InBytes += uint64(bytes)
}

func (t *Traffic) out(bytes int) {
	t.OutMsgs++
	t.OutBytes += uint64(bytes)
}

// Stats holds the counters of a session for monitoring.
type Stats struct {
	Traffic
	// StartWall and LastActivityWall are unix nanoseconds.
	StartWall, LastActivityWall int64
	// RoundTripNanos is the last measured round trip, 0 before CONNECT.
	RoundTripNanos int64
	// Stalls counts the times the client was throttled for a slow receiver.
	Stalls uint64
}

// Stats returns the counts so far.
func (s *Session) Stats() Stats {
	stats := s.stats
	stats.RoundTripNanos = s.timers.roundTrip
	return stats
}

// RoundTripMeasured returns when Stats.RoundTripNanos was measured, in unix nanoseconds.
func (s *Session) RoundTripMeasured() int64 { return s.step.Wall - (s.step.Mono - s.timers.measured) }

// expireWith sets the deadlines at which the credentials of the user and of the account expire.
func (t *timers) expireWith(identity *auth.Identity, now event.Time) {
	monotonic := func(wall int64) int64 {
		if wall == 0 {
			return 0
		}
		return now.Mono + max(wall-now.Wall, 1)
	}
	t.endAt, t.accountEndAt = monotonic(identity.EndNanos), monotonic(identity.AccountEndNanos)
}
