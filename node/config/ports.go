package config

import (
	"slices"

	"weir/node/auth"
)

//go:generate go tool stringer -type=Port -output=enum_string.go

// Port is one of the ports on which a server may listen.
type Port uint8

// The ports.
const (
	ClientPort Port = iota
	WebSocketPort
	MQTTPort
	LeafPort
	ClusterPort
	MonitoringPort
	ProfilingPort

	// PortCount is the number of ports.
	PortCount
)

// HasLogin reports whether everybody who connects to a port has to present a secret or a certificate. A port on which no_auth_user
// admits clients without either has no login. The cluster's trusted_network counts as one.
func (c *Config) HasLogin(port Port) bool {
	w, m, l, k := &c.WebSocket, &c.MQTT, &c.LeafNodes, &c.Cluster
	switch port {
	case ClientPort:
		return c.TLS.isLogin() && !c.acceptsPlainClients() || c.demandsSecret(auth.Standard, false, "")
	case WebSocketPort:
		return w.TLS.isLogin() || c.webSocketsDemandSecret()
	case MQTTPort:
		return m.TLS.isLogin() || c.demandsSecret(auth.MQTT, m.Overrides(), m.NoAuthUser)
	case LeafPort:
		return l.TLS.isLogin() || l.hasUsers() || c.demandsSecret(auth.LeafNode, false, "")
	case ClusterPort:
		return k.TrustedNetwork || k.Password != "" || k.TLS.SelectsCertificates()
	}
	return false
}

func (l *LeafNodes) hasUsers() bool { return l.User != "" || l.Nkey != "" || len(l.Users) > 0 }

// webSocketsDemandSecret is demandsSecret for all that the WebSocket port serves. MQTT clients and leaf nodes log in there as their own
// block says, or else as the port does. Unless the port has a guest of its own, they need the certificate that their block demands.
func (c *Config) webSocketsDemandSecret() bool {
	w, m, l := &c.WebSocket, &c.MQTT, &c.LeafNodes
	byPort := func(way auth.ConnType, own *TLS) bool {
		return c.demandsSecret(way, w.Overrides(), w.NoAuthUser) || own.Verifies() && !w.Overrides()
	}
	devices := m.Port == 0 || byPort(auth.MQTTWebSocket, m.TLS)
	if m.Overrides() {
		devices = m.TLS.Verifies() || c.demandsSecret(auth.MQTTWebSocket, true, m.NoAuthUser)
	}
	leafNodes := l.Port == 0 || l.hasUsers() || byPort(auth.LeafWebSocket, l.TLS)
	return byPort(auth.WebSocket, nil) && devices && leafNodes
}

// demandsSecret reports whether connections of one type are refused without credentials. If their block overrides the authorization of
// the server, guest is the no_auth_user of that block.
func (c *Config) demandsSecret(way auth.ConnType, overrides bool, guest string) bool {
	if !overrides {
		if !c.HasUsers() || c.OnlySystemHasUsers() {
			return false
		}
		guest = c.NoAuthUser
	}
	return guest == "" || !c.admitsGuest(guest, way)
}

// admitsGuest reports whether a no_auth_user may use a type of connection without the consent of a callout service.
func (c *Config) admitsGuest(name string, way auth.ConnType) bool {
	account := c.AccountOf(name)
	if o := c.Authorization.Callout; o != nil && !slices.Contains(o.Users, name) {
		if account == GlobalAccount || way.Leaf() || len(o.Allowed) == 0 || slices.Contains(o.Allowed, account) {
			return false
		}
	}

	isExcluded := func(u User) bool {
		return u.Name == name && len(u.ConnectionTypes) > 0 && !slices.Contains(u.ConnectionTypes, way.String())
	}
	excludes := func(a Account) bool { return slices.ContainsFunc(a.Users, isExcluded) }
	return !slices.ContainsFunc(c.Authorization.Users, isExcluded) && !slices.ContainsFunc(c.Accounts, excludes)
}

// HasUsers reports whether any user, token, callout or operator is configured for clients, even if others get in without credentials.
func (c *Config) HasUsers() bool {
	a := &c.Authorization
	return c.Trust.Enabled() || a.Callout != nil || a.User != "" || a.Token != "" || len(a.Users) > 0 ||
		slices.ContainsFunc(c.Accounts, func(a Account) bool { return len(a.Users) > 0 })
}

// OnlySystemHasUsers reports whether only the system account has users. All other clients then join the global account, as if there were
// no users.
func (c *Config) OnlySystemHasUsers() bool {
	return !c.Authorization.Given && c.Authorization.User == "" && c.Authorization.Token == "" && c.NoAuthUser == "" &&
		len(c.Accounts) == 1 && c.Accounts[0].Name == c.SystemAccount && len(c.Accounts[0].Users) > 0
}

// isLogin reports whether the tls block of a listener, which may be nil, demands a certificate that not everybody can get.
func (t *TLS) isLogin() bool { return t.SelectsCertificates() && t.Verify }

// SelectsCertificates reports whether a tls block, which may be nil, names the authorities, keys or names that it accepts. Otherwise
// every certificate of a public authority passes.
func (t *TLS) SelectsCertificates() bool {
	return t != nil && (t.CAFile != "" || t.ProvidedAuthority || len(t.Pinned) > 0 || t.VerifyAndMap || t.CheckKnownURLs)
}
