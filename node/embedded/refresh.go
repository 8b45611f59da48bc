package embedded

import (
	"maps"
	"time"

	"weir/node/auth"
)

// A URL resolver or a cache holds copies of accounts, which may lack a revocation. So a login waits for a lookup that is due. Once a lookup
// has failed, the server repeats it in the background, and the account's users log in without waiting.

const (
	// refreshesMax bounds the refreshes that run at a time. The others wait, at most one for each account.
	refreshesMax = 32
	// retryFailedMax and retryExpiredMax are the longest pauses between two lookups of an account, after a failure and after its expiry.
	retryFailedMax  = 10 * time.Second
	retryExpiredMax = time.Minute
	// renewalLead is how long before its expiry an account is first looked up.
	renewalLead = 5 * time.Second
)

// knowsAccount implements host.Options.KnowsAccount.
func (p *process) knowsAccount(account string) bool {
	if a := p.current.Load().accounts.Get(account); a == nil || expiresWithin(a, 0) || p.lookups.isLoading(account) {
		return false
	}
	return !findsOnly(&p.Config) || !p.lookups.holdsLogins(p.current.Load(), account)
}

// holdsLogins reports whether the logins of a known account have to wait for a lookup.
func (l *lookups) holdsLogins(now *settings, account string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failing[account].IsZero() && (l.running[account] != nil || l.due(now, account))
}

func expiresWithin(a *auth.Account, span time.Duration) bool {
	return a.Claims.Expires != 0 && a.Claims.Expires <= time.Now().Add(span).Unix()
}

// refreshIfDue begins to look up an account and its exporters, unless that is under way. The result is closed at the end of that refresh,
// and is nil if none is due.
func (p *process) refreshIfDue(account string) <-chan struct{} {
	l := p.lookups
	l.mu.Lock()
	defer l.mu.Unlock()
	if done := l.refreshes[account]; done != nil {
		return done
	}
	if !l.due(p.current.Load(), account) {
		return nil
	}

	done := make(chan struct{})
	l.refreshes[account] = done
	go func() {
		defer close(done)
		l.refreshSlots <- struct{}{}
		if !p.isStopped() {
			p.accountFinder()(account, atOnce)
		}
		<-l.refreshSlots

		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.refreshes, account)
	}()
	return done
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
