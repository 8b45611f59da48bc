package config

import (
	"cmp"
	"slices"
)

// This file refuses default permissions that would not do what their author expects. They apply to every login of their account that has
// no permissions of its own, and those of the authorization block belong to the global account.

// checkDefaults refuses default permissions that reach nobody, or that would restrict a leaf connection unnoticed.
func (c *Config) checkDefaults(r *refusals) {
	const option = "authorization.default_permissions"
	switch {
	case !c.Authorization.Permissions.restricts():
	case c.Trust.Enabled():
		r.add(option, "the default permissions of the authorization block restrict nobody, because with an operator all users are in "+
			"accounts; put the default permissions into the JWTs of the accounts, or remove them")
	case c.Authorization.Callout == nil && c.onlyAccountsHaveUsers():
		r.add(option, "the default permissions of the authorization block restrict nobody, because all users are in accounts; "+
			"move the default permissions into the accounts that they are meant for, or remove them")
	}

	// A leaf node discards what its user may not publish, and the publisher is never told.
	for _, account := range c.accountsOfLeafBlock() {
		if !c.defaultsOf(account).restricts() {
			continue
		}
		where := "the users of account " + account
		if account == GlobalAccount {
			where = "the users of the authorization block"
		}
		r.add("leafnodes.authorization", "leafnodes: this block admits leaf nodes to account %q, whose default permissions would silently "+
			"stop their messages; remove the block's authorization, and list each leaf node among %s, with permissions of its own",
			account, where)
	}
}

// restricts reports whether permissions, which may be nil, forbid anything.
func (p *Permissions) restricts() bool {
	return p != nil && (len(p.Publish.Allow)+len(p.Publish.Deny)+len(p.Subscribe.Allow)+len(p.Subscribe.Deny) > 0 || p.Responses != nil)
}

// defaultsOf returns the default permissions of an account, or nil.
func (c *Config) defaultsOf(account string) *Permissions {
	if account == GlobalAccount {
		return c.Authorization.Permissions
	}
	if at := slices.IndexFunc(c.Accounts, func(a Account) bool { return a.Name == account }); at >= 0 {
		return c.Accounts[at].Permissions
	}
	return nil
}

// onlyAccountsHaveUsers reports whether clients have to log in, and no login of the configuration leads to the global account.
func (c *Config) onlyAccountsHaveUsers() bool {
	a := &c.Authorization
	global := a.User != "" || a.Token != "" || len(a.Users) > 0
	return c.HasUsers() && !global && !slices.Contains(c.accountsOfLeafBlock(), GlobalAccount)
}

// accountsOfLeafBlock returns the accounts to which the authorization of the leafnodes block admits leaf nodes, in order.
func (c *Config) accountsOfLeafBlock() (accounts []string) {
	l := &c.LeafNodes
	if l.Port == 0 {
		return nil
	}
	// An account without a user counts only on a server that asks nobody for credentials.
	if l.User != "" || l.Nkey != "" || l.Account != "" && len(l.Users) == 0 && !c.HasUsers() {
		accounts = append(accounts, cmp.Or(l.Account, GlobalAccount))
	}
	for _, u := range l.Users {
		accounts = append(accounts, cmp.Or(u.Account, GlobalAccount))
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}

// defaultsMissCallout reports whether the authorization block has default permissions beside a callout, which may place its clients in
// an account that has none.
func (c *Config) defaultsMissCallout() bool {
	a := &c.Authorization
	lacksDefaults := func(account Account) bool {
		return account.Permissions == nil && account.Name != c.SystemAccount && account.Name != a.Callout.Account
	}
	return a.Callout != nil && a.Permissions.restricts() && slices.ContainsFunc(c.Accounts, lacksDefaults)
}
