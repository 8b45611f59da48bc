package translate

import (
	"weir/node/auth"
	"weir/node/config"
)

// Callout returns the auth callout settings, or nil if there is no callout.
func Callout(c *config.Config) *auth.Callout {
	o := c.Authorization.Callout
	if o == nil {
		return nil
	}
	made := &auth.Callout{
		Account: o.Account, Issuer: o.Issuer, Key: o.Key, Users: o.Users, Delegated: o.Allowed,
		Accounts: map[string]*auth.Limits{config.GlobalAccount: nil},
	}
	if c.SystemAccount != "" {
		made.Accounts[c.SystemAccount] = nil // it exists even if it is not configured
	}
	for _, a := range c.Accounts {
		made.Accounts[a.Name] = MemberLimits(a.Limits)
	}
	return made
}
