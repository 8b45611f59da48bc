package embedded

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/node/auth"
	"weir/node/embedded/internal/resolver"
	"weir/node/event"
)

// The servers of a cluster keep their accounts in sync: each stores pushed updates and periodically asks the others for those that it
// missed while offline.

const (
	// syncEachDefault is how often a server asks, unless the resolver has an interval; until another one has answered it asks
	// every syncFirst.
	syncEachDefault = 2 * time.Minute
	syncFirst       = 2 * time.Second
	// syncWithin bounds the time for answers.
	syncWithin = 2 * time.Second
)

// packSubject is where servers ask each other for all accounts.
const packSubject = "$SYS.REQ.CLAIMS.PACK"

// keepInSync repeats a comparison with the other servers until end is closed.
func (p *process) keepInSync(compare func() (answered bool), end <-chan struct{}) {
	interval := func() time.Duration {
		return cmp.Or(time.Duration(p.current.Load().Trust.IntervalNanos), syncEachDefault)
	}
	wait := min(syncFirst, interval())
	for pause(wait, end) {
		if answered := compare(); answered {
			wait = interval()
		}
	}
}

// syncAccounts takes over the accounts that this server has missed. It reports whether another server has answered.
func (p *process) syncAccounts() (answered bool) {
	sum := accountsSum(p.current.Load().listedTrust())
	packed, answered := p.gatherLists(packSubject, sum[:])
	if err := p.mergeAccounts(packed); err != nil {
		p.log.Error("Resolver: accounts of other servers: " + err.Error())
	}
	return answered
}

// gatherLists asks the other servers for a list, and returns the entries of the lists that do not have the given sum.
func (p *process) gatherLists(subject string, sum []byte) (packed []string, answered bool) {
	request := event.Request{Account: p.current.Load().SystemAccount, Subject: subject, Body: sum}
	p.host.Gather(request, syncWithin, func(answer []byte) bool {
		answered = true
		if len(answer) > 0 { // an empty answer ends one server's list
			packed = append(packed, string(answer))
		}
		return true
	})
	return packed, answered
}

// accountsSum is equal for equal sets of accounts.
func accountsSum(t *auth.TrustConfig) [sha256.Size]byte {
	texts := slices.Clone(t.Texts)
	slices.Sort(texts)
	return sha256.Sum256([]byte(strings.Join(texts, "\n")))
}

// mergeAccounts stores and activates the accounts, given as "key|JWT", that are new or newer than the local version.
func (p *process) mergeAccounts(packed []string) error {
	if findsOnly(&p.Config) {
		packed = slices.DeleteFunc(packed, func(entry string) bool {
			_, text, _ := strings.Cut(entry, "|")
			return !hasJetStream(text)
		})
	}
	if len(packed) == 0 {
		return nil
	}
	p.reloading.Lock()
	defer p.reloading.Unlock()
	return p.merge(packed, false)
}

// merge is mergeAccounts while reloading is held. fetched says that the JWTs are the answers to lookups, which replace others of the same
// age. Between equal servers that would never end.
func (p *process) merge(packed []string, fetched bool) error {
	now := p.current.Load()
	var problems []error
	changed := resolver.Accounts{}
	for _, entry := range packed {
		key, text, _ := strings.Cut(entry, "|")
		a, err := resolver.Accounts{key: now.accounts.Get(key)}.Decode(key, text, now.trust)
		switch {
		case err != nil && auth.IsAccountKey(key):
			problems = append(problems, fmt.Errorf("%s: %w", key, err))
		case err != nil:
			problems = append(problems, err)
		case a.Claims.Subject != key || !a.SignedBy(now.trust.Keys):
			problems = append(problems, fmt.Errorf("%s: %w", key, notTrusted(a)))
		case changed[key] != nil && !resolver.Supersedes(a, changed[key], false): // several servers may send different versions
		case now.isNews(a, fetched):
			changed[key] = a
		case fetched && now.accounts.Get(key) == nil:
			p.log.Warn(fmt.Sprintf("Resolver: account %s stays deleted, although another server still has it; %s", key, undoDeletion))
		}
	}
	if len(changed) > 0 {
		problems = append(problems, p.updateAccounts(changed, nil))
	}
	return errors.Join(problems...)
}

// isNews reports whether the account supersedes what this server has of it, or was signed after it was deleted here.
func (s *settings) isNews(a *auth.Account, winsTie bool) bool {
	if known := s.accounts.Get(a.Claims.Subject); known != nil {
		return resolver.Supersedes(a, known, winsTie)
	}
	// A copy leaves it to its source whether the account comes back.
	return findsOnly(&s.Config) || !s.deletions.Bars(a)
}

// hasNeighbours reports whether other servers may share the system account with this one.
func (p *process) hasNeighbours() bool { return p.Cluster.Port != 0 || len(p.LeafNodes.Remotes) > 0 }

// replicates reports whether this server may hold replicas of any account's streams. It then needs every account with JetStream,
// even if none of its users connects here.
func (p *process) replicates() bool { return p.Cluster.Port != 0 && p.JetStream.Enabled }

func hasJetStream(accountJWT string) bool {
	a, err := auth.DecodeAccount(accountJWT)
	return err == nil && a.Claims.Limits.IsJSEnabled()
}

// mergeSubject offers an account to other servers. Unlike an update, it never replaces a newer version.
const mergeSubject = "$SYS.REQ.CLAIMS.MERGE"

// spread offers an account to the other servers of the cluster and waits for their responses, so that its first request finds it
// at whichever server leads.
func (p *process) spread(account, text string) {
	if waiting := len(p.host.Routes()); waiting > 0 {
		request := event.Request{Account: p.SystemAccount, Subject: mergeSubject, Body: []byte(account + "|" + text)}
		p.host.Gather(request, lookupWithin, func([]byte) bool {
			waiting--
			return waiting > 0
		})
	}
}
