package embedded

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"weir/node/auth"
	"weir/node/embedded/internal/resolver"
	"weir/node/event"
	"weir/node/host"
	"weir/node/monitor/collector"
)

// An unknown account is looked up when its first user connects, at a web server or at the other servers of the cluster.

const (
	// lookupAgain is how long a failed lookup is cached, and lookupsMissing the size of that cache.
	lookupAgain    = time.Second
	lookupsMissing = 1 << 14
	// lookupWithin bounds the time in which another server has to answer.
	lookupWithin = time.Second
)

// lookupSubject is where servers ask each other for one account.
const lookupSubject = "$SYS.REQ.ACCOUNT.%s.CLAIMS.LOOKUP"

// lookups tracks account lookups.
type lookups struct {
	mu sync.Mutex
	// asked is the time of the last lookup, by account key.
	asked map[string]time.Time
	// running are closed when the search for an account ends.
	running map[string]chan struct{}
	// loading counts for each account the unfinished searches that found it unknown. Meanwhile, its logins look up its exporters too, so
	// that they do not miss an import.
	loading map[string]int
	// found holds fetched accounts that are not active yet, as "key|JWT".
	found []string
	// failing says for copies of accounts since when their lookups have failed.
	failing map[string]time.Time
	// refreshes are under way, or wait for one of the refreshSlots.
	refreshes    map[string]chan struct{}
	refreshSlots chan struct{}
	// searches lets the logins of an account share one exporterSearch. The lookups of all searches take turns for the exporterSlots.
	searches      singleflight.Group
	exporterSlots chan struct{}
}

func newLookups() *lookups {
	return &lookups{
		asked: map[string]time.Time{}, running: map[string]chan struct{}{}, loading: map[string]int{},
		failing: map[string]time.Time{}, refreshes: map[string]chan struct{}{}, refreshSlots: make(chan struct{}, refreshesMax),
		exporterSlots: make(chan struct{}, exporterLookupsMax),
	}
}

// beginLookup reports whether the caller must look the account up and then call lookups.end. If a lookup is running, it waits for that.
//
// A lookup begins only in the caller's turn, and the caller must then call endTurn too. A caller that waits for another's lookup holds no
// turn, because the clients of one account could otherwise take all turns.
func (p *process) beginLookup(account string, turn host.Turn) (endTurn func(), begun bool) {
	l := p.lookups
	l.mu.Lock()
	isMine := func() bool { return l.running[account] == nil && l.due(p.current.Load(), account) }
	if isMine() {
		l.mu.Unlock()
		endTurn = turn()
		l.mu.Lock()
		if isMine() { // somebody whose turn came earlier may have looked it up
			l.markRunning(account)
			l.mu.Unlock()
			return endTurn, true
		}
		endTurn()
	}
	running := l.running[account]
	l.mu.Unlock()
	if running != nil {
		<-running
	}
	return nil, false
}

// markRunning notes the beginning of a lookup. mu is held.
func (l *lookups) markRunning(account string) {
	if len(l.asked) >= lookupsMissing {
		l.asked = map[string]time.Time{}
	}
	l.asked[account] = time.Now()
	l.running[account] = make(chan struct{})
}

func (l *lookups) end(account string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.running[account])
	delete(l.running, account)
}

// isLoading reports whether an account is new, and a search may not have reached all of its exporters yet.
func (l *lookups) isLoading(account string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loading[account] > 0
}

// addLoading changes the number of searches that are loading an account.
func (l *lookups) addLoading(account string, searches int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loading[account] += searches; l.loading[account] == 0 {
		delete(l.loading, account)
	}
}

// accountFinder returns the account lookup function, or nil if all accounts are known at startup.
func (p *process) accountFinder() func(account string, turn host.Turn) {
	switch t := &p.Trust; {
	case t.URL != "":
		return func(account string, turn host.Turn) { p.findWithExporters(account, turn, (*settings).fetch) }
	case t.Dir != "": // even on a single server, a client of the system account may answer
		return func(account string, turn host.Turn) { p.findWithExporters(account, turn, p.askServers) }
	}
	return nil
}

// lookFunc asks the resolver for the JWT of an account.
type lookFunc func(now *settings, account string) (text string, err error)

// atOnce is the turn of callers that bound their own number.
func atOnce() (end func()) { return func() {} }

// findAccount looks up and activates an account, if that is due, and reports whether this call has fetched it.
func (p *process) findAccount(account string, turn host.Turn, look lookFunc) (fetched bool) {
	endTurn, begun := p.beginLookup(account, turn)
	if !begun {
		return false
	}
	defer endTurn()
	defer p.lookups.end(account)

	now := p.current.Load()
	text, err := look(now, account)
	var a *auth.Account
	if err == nil {
		a, err = auth.DecodeAccount(text, now.trust.PublicKeys...)
	}
	if err != nil {
		p.lookupFailed(now, account, err)
		return false
	}
	if a.Claims.Limits.IsJSEnabled() {
		p.spread(account, text)
	}
	p.activateFound(now, account, text)
	return true
}

// activateFound activates a fetched account. Accounts that are found concurrently share one update.
func (p *process) activateFound(now *settings, account, text string) {
	p.lookups.mu.Lock()
	p.lookups.found = append(p.lookups.found, account+"|"+text)
	p.lookups.mu.Unlock()
	p.reloading.Lock()
	defer p.reloading.Unlock()
	p.lookups.mu.Lock()
	found := p.lookups.found
	p.lookups.found = nil
	p.lookups.mu.Unlock()
	if len(found) == 0 || p.stopped {
		return // a concurrent lookup has already activated it, or nothing may be written any more
	}

	err := p.merge(found, true)
	if err != nil {
		p.log.Error("Resolver: " + err.Error())
	}
	for _, entry := range found {
		key, _, _ := strings.Cut(entry, "|")
		if changed := p.lookups.setFailing(key, err != nil && now.hasCopy(key)); changed && err == nil {
			p.log.Info(fmt.Sprintf("Resolver: account %s is up to date again", key))
		}
	}
}

// hasCopy reports whether the server has a JWT of an account that only a lookup keeps up to date.
func (s *settings) hasCopy(account string) bool {
	return findsOnly(&s.Config) && s.accounts.Get(account) != nil
}

// lookupFailed handles a lookup that has returned no JWT.
func (p *process) lookupFailed(now *settings, account string, err error) {
	if p.isStopped() {
		return
	}
	known, dropped := now.accounts.Get(account) != nil, errors.Is(err, resolver.ErrUnknown)
	retried := now.hasCopy(account) && !dropped
	changed := p.lookups.setFailing(account, retried)
	switch {
	case !retried:
		p.log.Warn(fmt.Sprintf("Resolver: account %s: %v", account, err))
	case changed:
		p.log.Warn(fmt.Sprintf("Resolver: account %s: %v; its stored JWT, which may lack revocations, applies until a retry succeeds", account, err))
	}

	switch {
	case known && dropped && account != now.SystemAccount:
		p.forgetAccount(account)
	case !known && !dropped && !errors.Is(err, errNoServerKnows):
		p.host.NoteRefusal(collector.ResolverFailed, account)
	}
}

// forgetAccount drops the copy of an account that the web server no longer has. Its streams stay.
func (p *process) forgetAccount(account string) {
	p.reloading.Lock()
	defer p.reloading.Unlock()
	if p.stopped {
		return
	}
	if err := p.updateAccounts(nil, []string{account}); err != nil {
		p.log.Error("Resolver: " + err.Error())
	}
}

// fetchSystemAccount gets the system account from the web server before the start, unless it is known. With a directory, the next start
// does not need the web server.
func (s *settings) fetchSystemAccount() error {
	if s.Trust.URL == "" || s.hasSystemAccount() {
		return nil
	}
	text, err := s.fetch(s.SystemAccount)
	if err != nil {
		return err
	}
	a, err := auth.DecodeAccount(text, s.trust.PublicKeys...)
	if err != nil {
		return err
	}
	if a.Claims.Subject != s.SystemAccount || !a.SignedBy(s.trust.Keys) {
		return fmt.Errorf("the account server has sent another account, or one whose signer %s is no trusted operator", a.Claims.Issuer)
	}
	if _, _, err := s.storeAccounts(resolver.Accounts{s.SystemAccount: a}, nil); err != nil {
		return err
	}
	s.share() // what it leaves out waits for exporters that have not been fetched
	return nil
}

// checkAccountServer warns if the web server does not answer, which would otherwise show only when a user is refused.
func (p *process) checkAccountServer() {
	if p.Trust.URL == "" {
		return
	}
	if _, err := p.fetch(""); err != nil && !errors.Is(err, resolver.ErrUnknown) {
		p.log.Warn(fmt.Sprintf("Resolver: %v; until it answers, only users of known accounts can log in", err))
	}
}

// remoteAccountsInterval is how often the unknown accounts of leaf remotes are looked up.
const remoteAccountsInterval = 5 * time.Second

// findRemoteAccounts looks up the accounts of leaf remotes, which may have no client that would, until end is closed.
func (p *process) findRemoteAccounts(find func(account string, turn host.Turn), end <-chan struct{}) {
	for {
		now := p.current.Load()
		for _, r := range now.LeafNodes.Remotes {
			if !r.Disabled && now.accounts.Get(r.Account) == nil {
				find(r.Account, atOnce)
			}
		}
		select {
		case <-end:
			return
		case <-time.After(remoteAccountsInterval):
		}
	}
}

// due reports whether an account needs a lookup. mu is held.
func (l *lookups) due(now *settings, account string) bool {
	known, asked := now.accounts.Get(account), l.asked[account]
	since := time.Since(asked)
	switch t := &now.Trust; {
	case known == nil, expiresWithin(known, renewalLead), !l.failing[account].IsZero():
		return since >= lookupAgain
	case t.URL != "":
		return asked.IsZero() // it may have changed since the server ran before
	case t.Cache && t.TTLNanos > 0:
		return since >= time.Duration(t.TTLNanos)
	}
	return false
}

// fetch asks the web server for an account.
func (s *settings) fetch(account string) (string, error) {
	protection, err := s.resolverTLS()
	if err != nil {
		return "", err
	}
	return resolver.NewServer(s.Trust.URL, protection).Fetch(account)
}

// resolverTLS reads the files of resolver_tls, or returns nil without that block. Each fetch does, so renewed files need no reload.
func (s *settings) resolverTLS() (*tls.Config, error) {
	if s.Trust.TLS == nil {
		return nil, nil
	}
	protection, err := clientTLS(s.Trust.TLS)
	if err != nil {
		return nil, fmt.Errorf("resolver_tls: %w", err)
	}
	return protection, nil
}

var errNoServerKnows = errors.New("no other server knows it")

// askServers asks the other servers for an account.
func (p *process) askServers(s *settings, account string) (text string, err error) {
	request := event.Request{Account: s.SystemAccount, Subject: fmt.Sprintf(lookupSubject, account)}
	inDoubt, lacking := account == s.SystemAccount && s.doubtsFirstPush(), 0
	p.host.Gather(request, cmp.Or(time.Duration(s.Trust.TimeoutNanos), lookupWithin), func(answer []byte) bool {
		if text = strings.TrimSpace(string(answer)); text != "" {
			return false
		}
		if lacking++; inDoubt && p.isWholeCluster(lacking) {
			p.awaitFirstPush()
			return false
		}
		return true
	})
	if text == "" {
		return "", errNoServerKnows
	}
	return text, nil
}
