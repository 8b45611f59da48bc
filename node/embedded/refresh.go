package embedded

import (
	"maps"
	"time"

	"weir/node/auth"
)

// A URL resolver or a cache holds copies of accounts, which may lack a revocation. The server refreshes them in the background, so that the
// users of a known account can log in while the source of the copies hangs.

const (
	// refreshGrace is how much longer than the last answered lookup a refresh may take before logins stop waiting for it. If the source
	// answers in that time, a revoked user is refused. Otherwise the user is disconnected when the answer comes.
	refreshGrace = 200 * time.Millisecond
	// loginWaitMax bounds that wait, because clients give up after two seconds.
	loginWaitMax = 1500 * time.Millisecond
	// refreshesMax bounds the refreshes that run at a time. The others wait, at most one for each account.
	refreshesMax = 32
	// retryFailedMax and retryExpiredMax are the longest pauses between two lookups of an account, after a failure and after its expiry.
	retryFailedMax  = 10 * time.Second
	retryExpiredMax = time.Minute
	// renewalLead is how long before its expiry an account is first looked up.
	renewalLead = 5 * time.Second
)

// refresh is the lookup of a known account, and of the accounts from which it imports.
type refresh struct {
	began time.Time
	done  chan struct{}
}

// knowsAccount implements host.Options.KnowsAccount.
func (p *process) knowsAccount(account string) bool {
	if a := p.current.Load().accounts.Get(account); a == nil || expiresWithin(a, 0) {
		return false
	}
	if !findsOnly(&p.Config) || p.lookups.isFailing(account) {
		return true
	}

	if r := p.refreshIfDue(account); r != nil {
		select {
		case <-r.done:
		case <-time.After(p.lookups.loginWait() - time.Since(r.began)):
		}
	}
	return true
}

// loginWait returns how long after the beginning of a refresh logins wait for it. A distant source must not pass for one that hangs.
func (l *lookups) loginWait() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(l.answerTime+l.grace, loginWaitMax)
}

// noteAnswer records that the source has just answered a request.
func (l *lookups) noteAnswer(asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answerTime = time.Since(asked)
}

func expiresWithin(a *auth.Account, span time.Duration) bool {
	return a.Claims.Expires != 0 && a.Claims.Expires <= time.Now().Add(span).Unix()
}

// refreshIfDue returns the refresh of an account that is under way, or begins one. It returns nil if none is due.
func (p *process) refreshIfDue(account string) *refresh {
	l := p.lookups
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.refreshes[account]; r != nil {
		return r
	}
	if l.running[account] == nil && !l.due(p.current.Load(), account) {
		return nil
	}

	r := &refresh{began: time.Now(), done: make(chan struct{})}
	l.refreshes[account] = r
	go func() {
		defer close(r.done)
		l.refreshSlots <- struct{}{}
		if !p.isStopped() {
			p.accountFinder()(account)
		}
		<-l.refreshSlots

		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.refreshes, account)
	}()
	return r
}

func (p *process) isStopped() bool {
	p.reloading.Lock()
	defer p.reloading.Unlock()
	return p.stopped
}

// refreshAccounts makes the lookups that must not depend on a login, until end is closed.
func (p *process) refreshAccounts(end <-chan struct{}) {
	for pause(lookupAgain, end) {
		for _, account := range p.lookups.overdue(p.current.Load()) {
			p.refreshIfDue(account)
		}
	}
}

// overdue returns the known accounts whose failed lookups are to be repeated now, and those whose renewal is to be looked for.
func (l *lookups) overdue(now *settings) (accounts []string) {
	// An expired account shares nothing, and an exporter may have no user here whose login would fetch the renewed JWT.
	var expiring []*auth.Account
	for _, a := range now.accounts.All() {
		if shares := len(a.Claims.Exports)+len(a.Claims.Imports) > 0; shares && expiresWithin(a, renewalLead) {
			expiring = append(expiring, a)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	// The pauses grow with the age of the trouble.
	addAfterPause := func(account string, troubleSince time.Time, longest time.Duration) {
		if time.Since(l.asked[account]) >= min(time.Since(troubleSince)/4, longest) {
			accounts = append(accounts, account)
		}
	}
	maps.DeleteFunc(l.failing, func(account string, _ time.Time) bool { return now.accounts.Get(account) == nil })
	for account, since := range l.failing {
		addAfterPause(account, since, retryFailedMax)
	}
	for _, a := range expiring {
		addAfterPause(a.Claims.Subject, time.Unix(a.Claims.Expires, 0), retryExpiredMax)
	}
	return accounts
}

func (l *lookups) isFailing(account string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.failing[account].IsZero()
}

// setFailing records the outcome of a lookup, and reports whether it differs from the one before.
func (l *lookups) setFailing(account string, failing bool) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, was := l.failing[account]
	if !failing {
		delete(l.failing, account)
	} else if !was {
		l.failing[account] = time.Now()
	}
	return was != failing
}
