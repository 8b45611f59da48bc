package engine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/broker/exports"
	"weir/node/multiraft"
)

// globalAccount is the account of every client of a server without accounts.
const globalAccount = "$G"

// systemAccount is the default name of the system account.
const systemAccount = "$SYS"

// Account is one configured account. Each has its own subjects and streams.
type Account struct {
	// Name is the name, unique.
	Name string
	// JetStream are the limits of the account's streams; nil: the account has no streams.
	JetStream *jsapi.AccountLimits
}

// openAccounts creates the configured accounts. Without any, the global account gets the server's limits. The global and system accounts
// always exist.
func (e *Engine) openAccounts() {
	e.accounts.Detached = func(name string) bridge.Account { return e.broker.Detached(name) }
	e.removed = map[string]bool{}
	if e.config.takesTurns() {
		e.accounts.Share()
	}
	configured := slices.Clone(e.config.Accounts)
	has := func(name string) bool {
		return slices.ContainsFunc(configured, func(a Account) bool { return a.Name == name })
	}
	if len(configured) == 0 {
		configured = append(configured, Account{Name: globalAccount, JetStream: &e.config.JetStream.Limits.Account})
	}
	for _, name := range []string{globalAccount, e.config.SystemAccount} {
		if !has(name) {
			configured = append(configured, Account{Name: name})
		}
	}
	slices.SortFunc(configured, func(a, b Account) int { return cmp.Compare(a.Name, b.Name) })
	for _, c := range configured {
		e.addAccount(c)
	}
	e.broker.Open()
}

func (e *Engine) addAccount(c Account) *multiraft.Account {
	limits := e.storageLimits(c.Name, c.JetStream)
	a := &multiraft.Account{Account: e.broker.Add(c.Name, limits != nil)}
	a.SetLimits(limits)
	e.accounts.Add(a)
	return a
}

// storageLimits returns the limits of an account's streams; nil if it has none.
func (e *Engine) storageLimits(name string, storage *jsapi.AccountLimits) *jsapi.Limits {
	if storage == nil || !e.config.JetStream.Enabled || name == e.config.SystemAccount {
		return nil
	}
	limits := e.config.JetStream.Limits
	limits.Account, limits.Clustered = *storage, e.clustered()
	return &limits
}

// SetAccounts applies the validated accounts, exports and imports of a reloaded configuration. Others stay until RemoveAccounts. The
// host calls it before the Reloaded input.
func (e *Engine) SetAccounts(all []Account, shared []exports.Account) {
	e.config.Accounts = all
	if e.config.takesTurns() {
		e.accounts.Share()
	}
	e.forgetFormerTenants(all)
	e.putAccounts(all)
	e.broker.Reshare(shared)
}

// forgetFormerTenants keeps a new account from seeing the users and subscriptions of a removed one that had the same name.
func (e *Engine) forgetFormerTenants(all []Account) {
	added := map[string]bool{}
	for _, c := range all {
		if e.removed[c.Name] || e.accounts.Account(c.Name) == nil {
			added[c.Name] = true
		}
	}
	if len(added) > 0 {
		e.collector.ForgetClosed(added)
	}
}

// UpdateAccounts is like SetAccounts, but leaves alone the accounts that it is not given, and also applies the limits. shared must include
// the importers of the accounts whose exports or mappings change.
func (e *Engine) UpdateAccounts(changed []Account, shared []exports.Account) {
	e.putAccounts(changed)
	e.broker.ReshareSome(shared)

	var storing []*multiraft.Account
	for _, c := range changed {
		a := e.accounts.Account(c.Name)
		if c.JetStream != nil {
			a.SetLimits(e.storageLimits(c.Name, c.JetStream))
		}
		if a.Limits() != nil {
			storing = append(storing, a)
		}
	}
	e.groups.LimitsChangedOf(storing)
}

// putAccounts adds the accounts that are new, and grants or withdraws JetStream.
func (e *Engine) putAccounts(accounts []Account) {
	for _, c := range accounts {
		delete(e.removed, c.Name)
		switch a := e.accounts.Account(c.Name); {
		case a == nil:
			a = e.addAccount(c)
			e.broker.Serve(e.broker.Account(c.Name))
			e.groups.StartStreamsOf(a)
		case a.Limits() == nil && c.JetStream != nil:
			a.SetLimits(e.storageLimits(c.Name, c.JetStream))
			if a.Limits() != nil {
				e.broker.GrantStreams(e.broker.Account(c.Name))
				e.groups.StartStreamsOf(a)
			}
		case a.Limits() != nil && c.JetStream == nil:
			a.SetLimits(e.storageLimits(c.Name, &jsapi.AccountLimits{})) // keep the data, but accept no more
		}
	}
}

// The first attempt to release a removed account leaves its connections time to close. Further ones wait for the rest.
const (
	releaseDelay    = time.Second
	releaseInterval = 10 * time.Second
)

// RemoveAccounts releases accounts as soon as they have neither connections nor streams. They must share nothing, and after the next
// Reloaded input no user or leaf remote may name them. The global and system accounts stay.
func (e *Engine) RemoveAccounts(names []string) {
	for _, name := range names {
		if name != globalAccount && name != e.config.SystemAccount && e.broker.Account(name) != nil {
			e.removed[name] = true
		}
	}
}

// releaseAccounts frees the removed accounts that nothing uses, if that is due.
func (e *Engine) releaseAccounts() {
	if e.releaseAt == 0 || e.step.Mono < e.releaseAt {
		return
	}

	e.releaseAt = 0
	for _, name := range slices.Sorted(maps.Keys(e.removed)) {
		a := e.broker.Account(name)
		if a.InUse() || e.groups.HasStreams(name) || !e.mqtt.Release(name) {
			e.releaseAt = e.step.Mono + int64(releaseInterval)
			continue
		}
		e.accounts.Remove(a.Number())
		e.broker.Remove(a)
		delete(e.removed, name)
	}
}

// limitStorage applies reloaded account limits. Data beyond a lowered limit is kept.
func (e *Engine) limitStorage(of map[string]*jsapi.AccountLimits) {
	for _, a := range e.accounts.All() {
		if l := of[a.Name()]; l != nil && a.Limits() != nil {
			limits := *a.Limits()
			limits.Account = *l
			a.SetLimits(&limits)
		}
	}
	e.groups.LimitsChanged()
}

// takesTurns reports whether there may be more than one account besides the system account.
func (c *Config) takesTurns() bool {
	count := 0
	for i := range c.Accounts {
		if c.Accounts[i].Name != c.SystemAccount {
			count++
		}
	}
	return count > 1 || c.Claims
}

// Shared reports whether several accounts compete for the engine's time. Only then is Config.WorkFor called.
func (e *Engine) Shared() bool { return e.accounts.Shared() }

// NoteRouted tells the engine, between two steps, that messages of an account were routed without it at a monotonic time. The long work of
// other accounts then leaves time for that one.
func (e *Engine) NoteRouted(account string, mono int64) { e.accounts.NoteRouted(account, mono) }
