package translate

import (
	"cmp"
	"slices"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/config"
	"weir/node/event"
)

// LeafListenHost returns the host of the leaf node port.
func LeafListenHost(c *config.Config) string { return cmp.Or(c.LeafNodes.Host, config.DefaultHost) }

// LeafNodes returns the settings of leaf sessions.
func LeafNodes(c *config.Config) event.LeafNodes {
	l := &c.LeafNodes
	e := event.LeafNodes{Compression: l.Compression, MinVersion: l.MinVersion, Isolate: l.Isolate, Limits: map[string]int64{}}
	name, port := config.SplitAdvertised(l.Advertise)
	e.Host, e.Port, e.AuthTimeoutNanos = cmp.Or(name, LeafListenHost(c)), cmp.Or(port, max(l.Port, 0)), l.AuthTimeoutNanos
	e.Protected, e.Verify = l.TLS != nil, l.TLS != nil && l.TLS.Verify
	e.PingIntervalNanos, e.PingsOut = l.PingIntervalNanos, l.PingMax
	for _, a := range c.Accounts {
		if a.Limits != nil && a.Limits.MaxLeafNodes >= 0 {
			e.Limits[a.Name] = a.Limits.MaxLeafNodes
		}
	}
	e.SharedAPI, e.MigrateAfterNanos = map[string]bool{}, map[string]int64{}
	for _, r := range l.Remotes {
		if r.Migrate {
			e.MigrateAfterNanos[LocalAccount(c, &r)] = r.MigrateDelayNanos
		}
	}
	for account, domain := range c.JetStream.DefaultDomains {
		e.SharedAPI[account] = domain == ""
	}
	return e
}

// LeafUsers returns the credentials of leaf nodes, or nil if those of clients apply.
func LeafUsers(c *config.Config) *auth.LeafNodes {
	l := &c.LeafNodes
	// The limit on subscriptions is left out, because a link carries those of many clients. Links have their own limit on connections.
	limits := map[string]*auth.Limits{}
	for _, a := range c.Accounts {
		if a.Limits != nil {
			limits[a.Name] = &auth.Limits{PayloadBytes: a.Limits.MaxPayloadBytes, Subscriptions: -1, Connections: -1}
		}
	}

	users := &auth.LeafNodes{Account: l.Account, Limits: limits[l.Account]}
	if name := cmp.Or(l.User, l.Nkey); name != "" {
		users.Users = []auth.User{{Name: name, Password: l.Password, Account: l.Account, Nkey: l.Nkey != "", Limits: users.Limits}}
	}
	for _, u := range l.Users {
		users.Users = append(users.Users, auth.User{Name: u.Name, Password: u.Password, Account: u.Account, Limits: limits[u.Account]})
	}
	if len(users.Users) == 0 && l.Account == "" {
		return nil
	}
	return users
}

// AddDefaultDomain adds the mappings of default_js_domain to an account that has no JetStream here, unless it maps those subjects itself.
func AddDefaultDomain(j *config.JetStream, a *exports.Account) {
	for _, m := range j.DefaultDomainMappings(a.Name) {
		if !slices.ContainsFunc(a.Mappings, func(o exports.Mapping) bool { return o.Subject == m.Subject }) {
			a.Mappings = append(slices.Clip(a.Mappings), m)
		}
	}
}

// LocalAccount returns the account that a remote joins to its hub.
func LocalAccount(c *config.Config, r *config.LeafRemote) string {
	if r.Account == "" && c.NoAuthUser != "" {
		return c.AccountOf(c.NoAuthUser)
	}
	return cmp.Or(r.Account, config.GlobalAccount)
}
