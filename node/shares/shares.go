// Package shares divides the time of an engine among accounts.
//
// The engine is single-threaded, so one busy account could starve the others. While several accounts are active, each may use half of the
// time: beyond a burst allowance, it pauses for as long as it has worked. An account that is alone never pauses.
//
// A long piece of work delays more clients and delays each for longer, so it is charged at a multiple.
//
// The caller measures the time per account and stops reading the connections of a paused account, so that backpressure reaches only its
// clients.
package shares

import "weir/spec/assert"

const (
	// burstNanos is how far an account may exceed its share before it pauses.
	burstNanos = int64(20e6)
	// A piece of work that is n times as long as longNanos counts n times, but no more than longMax times.
	longNanos = int64(1e6)
	longMax   = 4
	// presentNanos is how long an account counts as active after its last work.
	presentNanos = int64(250e6)
)

// Shares is the time that accounts have used. The zero value is ready to use.
type Shares struct {
	// Pause is the ratio of pause to work; 0 means 1.
	Pause int64

	restUntil map[string]int64 // by account: the monotonic time at which its debt is paid off
	last      string           // the account that the engine worked for last, at lastAt
	lastAt    int64
	otherAt   int64 // when another account was last served
}

// Charge records nanos of work for an account, ending now.
func (s *Shares) Charge(account string, now, nanos int64) {
	assert.True(nanos >= 0, "work takes time", uint64(nanos))
	if s.restUntil == nil {
		s.restUntil = map[string]int64{}
	}
	if account != s.last {
		s.last, s.otherAt = account, s.lastAt
	}
	s.lastAt = now
	if !s.Shared(account, now-nanos) { // others may have waited meanwhile
		s.restUntil[account] = 0
		return
	}
	weight := min(max(nanos/longNanos, 1), longMax)
	s.restUntil[account] = max(s.restUntil[account], now-nanos-burstNanos) + nanos + max(s.Pause, 1)*weight*nanos
}

// Shared reports whether another account was active recently.
func (s *Shares) Shared(account string, now int64) bool {
	at := s.lastAt
	if account == s.last {
		at = s.otherAt
	}
	return at != 0 && now-at < presentNanos
}

// MayRest reports whether an account may have to wait. It needs no clock: Rest need not be asked as long as it is false.
func (s *Shares) MayRest(account string) bool { return s.restUntil[account] > s.lastAt }

// Rest returns how many nanoseconds an account has to wait before the engine works for it again; 0: it need not.
func (s *Shares) Rest(account string, now int64) int64 {
	if until := s.restUntil[account]; until > now && s.Shared(account, now) {
		return until - now
	}
	return 0
}
