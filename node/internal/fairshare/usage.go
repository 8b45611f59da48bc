package fairshare

import "weir/spec/assert"

const (
	// burstNanos is how far an account may exceed its share before it pauses.
	burstNanos = int64(20e6)
	// A piece of work that is n times as long as longNanos counts n times, but no more than longMax times.
	longNanos = int64(1e6)
	longMax   = 4
	// debtNanosMax bounds the rest that accumulates over several pieces of work, so that clients are slowed down and do not time out.
	debtNanosMax = int64(1e9)
	// presentNanos is how long an account counts as active after its last work.
	presentNanos = int64(250e6)
)

// Usage is the time that accounts have used. The zero value is ready to use.
//
// While several accounts are active, each may use half of the time: beyond a burst allowance, it pauses for as long as it has worked. An
// account that is alone never pauses. A long piece of work delays more clients and delays each for longer, so it is charged at a multiple.
//
// Half of the time is still too much next to an account that needs the engine briefly but all the time: one replicated publish enters
// several engines, and would wait at every other one. And what an account asks for also causes work outside the engine and on other servers,
// which cannot refuse it. So while the others are that busy, an account that uses clearly more time than they do pauses longer (Yield).
type Usage struct {
	// Pause is the ratio of pause to work; 0 means 1.
	Pause int64
	// Yield is added to that ratio while an account dominates busy accounts; see ChargeAdmitted.
	Yield int64

	accounts map[string]*usage
	total    load
	last     string // the account that the engine worked for last, at lastAt
	lastAt   int64
	otherAt  int64 // when another account was last served
}

// usage is the state of one account.
type usage struct {
	restUntil int64 // monotonic time at which it has rested for all of its work
	recent    load
}

// Charge records nanos of work for an account, ending now.
func (s *Usage) Charge(account string, now, nanos int64) { s.charge(account, now, nanos, false) }

// ChargeAdmitted is Charge for work that would have waited if the account had been resting. Only such work makes an account yield to busy
// ones; otherwise following a stream that is written elsewhere could lock the account's clients out of this server.
func (s *Usage) ChargeAdmitted(account string, now, nanos int64) {
	s.charge(account, now, nanos, true)
}

func (s *Usage) charge(account string, now, nanos int64, admitted bool) {
	assert.True(nanos >= 0, "work takes time", uint64(nanos))
	u := s.accounts[account]
	if u == nil {
		if s.accounts == nil {
			s.accounts = map[string]*usage{}
		}
		u = &usage{}
		s.accounts[account] = u
	}
	if account != s.last {
		s.last, s.otherAt = account, s.lastAt
	}
	s.lastAt = now
	u.recent.add(now, nanos)
	s.total.add(now, nanos)
	if !s.Shared(account, now-nanos) { // others may have waited meanwhile
		u.restUntil = 0
		return
	}
	pause := max(s.Pause, 1) * min(max(nanos/longNanos, 1), longMax)
	if admitted && u.recent.dominates(&s.total) {
		pause += s.Yield
	}
	// Idle time earns at most burstNanos of credit; earlier debt counts up to debtNanosMax.
	owed := min(max(u.restUntil, now-nanos-burstNanos), now+debtNanosMax)
	u.restUntil = max(u.restUntil, owed+nanos+pause*nanos)
}

func (s *Usage) restUntil(account string) int64 {
	if u := s.accounts[account]; u != nil {
		return u.restUntil
	}
	return 0
}

// Shared reports whether another account was active recently.
func (s *Usage) Shared(account string, now int64) bool {
	at := s.lastAt
	if account == s.last {
		at = s.otherAt
	}
	return at != 0 && now-at < presentNanos
}

// MayRest reports whether an account may have to wait. It needs no clock: Rest need not be asked as long as it is false.
func (s *Usage) MayRest(account string) bool { return s.restUntil(account) > s.lastAt }

// Rest returns how many nanoseconds an account has to wait before the engine works for it again; 0: it need not.
func (s *Usage) Rest(account string, now int64) int64 {
	if until := s.restUntil(account); until > now && s.Shared(account, now) {
		return until - now
	}
	return 0
}
