package serve

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"time"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/event"
	"weir/node/host"
	"weir/node/host/remotes"
	"weir/node/monitor"
	"weir/transport/tcp"
)

// leafEnabled reports whether the server accepts or dials leaf connections.
func leafEnabled(c *config.Config) bool { return c.LeafNodes.Port != 0 || len(c.LeafNodes.Remotes) > 0 }

// leafListenHost returns the host of the leaf node port.
func leafListenHost(c *config.Config) string { return cmp.Or(c.LeafNodes.Host, config.DefaultHost) }

// leafEngineConfig returns the settings of leaf sessions.
func leafEngineConfig(c *config.Config) event.LeafNodes {
	l := &c.LeafNodes
	e := event.LeafNodes{Compression: l.Compression, MinVersion: l.MinVersion, Isolate: l.Isolate, Limits: map[string]int64{}}
	name, port := config.SplitAdvertised(l.Advertise)
	e.Host, e.Port, e.AuthTimeoutNanos = cmp.Or(name, leafListenHost(c)), cmp.Or(port, max(l.Port, 0)), l.AuthTimeoutNanos
	e.Protected, e.Verify = l.TLS != nil, l.TLS != nil && l.TLS.Verify
	for _, a := range c.Accounts {
		if a.Limits != nil && a.Limits.MaxLeafNodes >= 0 {
			e.Limits[a.Name] = a.Limits.MaxLeafNodes
		}
	}
	e.SharedAPI, e.MigrateAfterNanos = map[string]bool{}, map[string]int64{}
	for _, r := range l.Remotes {
		if r.Migrate {
			e.MigrateAfterNanos[localAccount(c, &r)] = r.MigrateDelayNanos
		}
	}
	for account, domain := range c.JetStream.DefaultDomains {
		e.SharedAPI[account] = domain == ""
	}
	return e
}

// leafUsers returns the credentials of leaf nodes, or nil if those of clients apply.
func leafUsers(c *config.Config) *auth.LeafNodes {
	l := &c.LeafNodes
	users := &auth.LeafNodes{Account: l.Account}
	if name := cmp.Or(l.User, l.Nkey); name != "" {
		users.Users = []auth.User{{Name: name, Password: l.Password, Account: l.Account, Nkey: l.Nkey != ""}}
	}
	for _, u := range l.Users {
		users.Users = append(users.Users, auth.User{Name: u.Name, Password: u.Password, Account: u.Account})
	}
	if len(users.Users) == 0 && l.Account == "" {
		return nil
	}
	return users
}

// leafHostConfig returns the settings of the port and the remotes, and checks the files that they name. trust is nil without operators.
func leafHostConfig(c *config.Config, guard *tcp.Guard, trust *auth.TrustConfig) (*host.LeafNodes, error) {
	l := &c.LeafNodes
	h := &host.LeafNodes{Guard: guard, NoAdvertise: l.NoAdvertise, WriteDeadline: time.Duration(l.WriteDeadlineNanos)}
	if l.Port != 0 {
		h.Listen = net.JoinHostPort(leafListenHost(c), strconv.Itoa(max(l.Port, 0)))
	}
	for _, entry := range l.Remotes {
		if trust != nil && !trust.Has(entry.Account) {
			return nil, fmt.Errorf("leafnodes: account %q of a remote is unknown; add its JWT to resolver_preload", entry.Account)
		}
		r, err := remote(c, entry)
		if err != nil {
			return nil, fmt.Errorf("leafnodes: remote %s: %w", entry.URLs[0].Address, err)
		}
		h.Remotes = append(h.Remotes, r)
	}
	return h, nil
}

func remote(c *config.Config, entry config.LeafRemote) (r remotes.Remote, err error) {
	entry.Account = localAccount(c, &entry)
	entry.DialTimeoutNanos = cmp.Or(entry.DialTimeoutNanos, c.LeafNodes.DialTimeoutNanos)
	r = remotes.Remote{Config: entry, Reconnect: time.Duration(c.LeafNodes.ReconnectNanos)}
	if entry.Credentials != "" && !entry.Disabled {
		_, _, err = remotes.ReadCredentials(entry.Credentials)
	}
	if err == nil && entry.TLS != nil {
		r.TLS, err = clientTLS(entry.TLS)
	}
	if err == nil && entry.Proxy != nil && entry.Proxy.TLS != nil {
		r.ProxyTLS, err = clientTLS(entry.Proxy.TLS)
	}
	return r, err
}

func localAccount(c *config.Config, r *config.LeafRemote) string {
	if r.Account == "" && c.NoAuthUser != "" {
		return c.AccountOf(c.NoAuthUser)
	}
	return cmp.Or(r.Account, config.GlobalAccount)
}

// leafMonitorConfig returns the leaf section of /varz. h is nil while the server starts.
func leafMonitorConfig(c *config.Config, h *host.Host) (o monitor.LeafOptions) {
	l := &c.LeafNodes
	if h != nil && h.LeafAddr() != nil {
		o.Host, o.Port = leafListenHost(c), h.LeafAddr().(*net.TCPAddr).Port
		o.AuthTimeout = monitor.Seconds(cmp.Or(l.AuthTimeoutNanos, c.Authorization.TimeoutNanos))
		o.TLSTimeout = monitor.Seconds(cmp.Or(l.TLS, config.NewTLS()).TimeoutNanos)
		o.TLSRequired, o.TLSVerify, o.WriteDeadline = l.TLS != nil, l.TLS != nil && l.TLS.Verify, l.WriteDeadlineNanos
	}
	for _, r := range l.Remotes {
		shown := monitor.LeafRemote{Account: localAccount(c, &r)}
		for _, u := range r.URLs {
			shown.URLs = append(shown.URLs, u.Address)
		}
		shown.Deny.Exports, shown.Deny.Imports = r.DenyExports, r.DenyImports
		o.Remotes = append(o.Remotes, shown)
	}
	return o
}
