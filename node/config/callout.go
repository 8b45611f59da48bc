package config

import (
	"slices"
	"strings"

	"weir/node/auth"
	"weir/node/broker/exports"
)

// Callout is the auth_callout block, which delegates authentication to a service.
type Callout struct {
	// Issuer is the public key of the account that signs responses. Key is the service's curve key; "" disables encryption.
	Issuer, Key string
	// Account is the service's account. Users bypass the callout and are authenticated by the configuration.
	Account string
	Users   []string
	// Allowed restricts the callout to the users of these accounts, unless it is empty.
	Allowed []string
}

// takeCallout reads the block, and returns nil if it is invalid.
func takeCallout(v value) *Callout {
	c := &Callout{Account: GlobalAccount}
	before := len(v.d.problems)
	v.block([]field{
		{"issuer", func(v value) {
			if v.text(&c.Issuer); !auth.IsAccountKey(auth.KeyID(c.Issuer)) {
				v.problem("Expected callout user to be a valid public account nkey, got %q", c.Issuer)
			}
			v.needsWholeKey(c.Issuer)
		}},
		{"account acc", func(v value) { v.text(&c.Account) }},
		{"auth_users users", func(v value) {
			c.Users = v.texts()
			for at, name := range c.Users {
				c.Users[at] = auth.KeyID(name)
			}
		}},
		{"xkey key", func(v value) {
			if v.text(&c.Key); !auth.IsCurveKey(c.Key) {
				v.problem("Expected callout xkey to be a valid public xkey, got %q", c.Key)
			}
		}},
		{"allowed_accounts", func(v value) { c.Allowed = v.texts() }},
	})
	switch {
	case len(v.d.problems) > before:
	case c.Issuer == "":
		v.problem("Authorization callouts require an issuer to be specified")
	case len(c.Users) == 0:
		v.problem("Authorization callouts require authorized users to be specified")
	}
	return c
}

// checkCallout verifies that the callout's account and one of its users exist: a service that cannot connect would lock out all clients.
// It also refuses an imported service without encryption, to which the server would send no request.
func (c *Config) checkCallout(r *refusals) {
	o := c.Authorization.Callout
	if o == nil {
		return
	}
	if c.Trust.Enabled() {
		r.add("authorization.auth_callout", "auth_callout is for servers without operators; with them accounts say who decides about their users")
		return
	}
	there := func(name string) bool {
		for i := range c.Accounts {
			if c.Accounts[i].Name == name {
				return true
			}
		}
		return name == GlobalAccount
	}
	for _, name := range append([]string{o.Account}, o.Allowed...) {
		if !there(name) {
			r.add("authorization.auth_callout", "auth_callout account %q not found in configured accounts", name)
		}
	}
	if missing := c.missingCalloutUsers(); len(missing) == len(o.Users) {
		r.add("authorization.auth_callout.auth_users", calloutUsersMissing, strings.Join(missing, ", "))
	}

	takesLogins := func(i exports.Import) bool { return i.Forwards(auth.CalloutSubject) }
	for _, account := range c.Accounts {
		if account.Name == o.Account && o.Key == "" && slices.ContainsFunc(account.Imports, takesLogins) {
			r.add("authorization.auth_callout", "account %q imports the callout service %s, so the clients of the exporting account could "+
				"read the passwords of all logins; set \"xkey\" in auth_callout and let the service decrypt its requests, or run the "+
				"service in %q without that import", o.Account, auth.CalloutSubject, o.Account)
		}
	}
}

const calloutUsersMissing = "auth_callout users not found among the configured users: %s"

// missingCalloutUsers returns the auth_users that are not configured.
func (c *Config) missingCalloutUsers() (missing []string) {
	if c.Authorization.Callout == nil {
		return nil
	}
	for _, user := range c.Authorization.Callout.Users {
		if c.AccountOf(user) == "" && user != c.WebSocket.User && user != c.MQTT.User {
			missing = append(missing, user)
		}
	}
	return missing
}
