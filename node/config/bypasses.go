package config

import (
	"slices"

	"weir/node/auth"
)

// This file refuses configurations that demand a login and also leave a way around it.

// checkBypasses refuses the ways around a login.
func (c *Config) checkBypasses(r *refusals) {
	c.checkClusterLogin(r)
	c.checkClusterAuthority(r)
	c.checkCertificateLogins(r)
}

// StrangersCanJoin reports whether the cluster port of a complete configuration serves other machines without a login.
func (c *Config) StrangersCanJoin() bool {
	k := &c.Cluster
	return k.Port != 0 && !c.HasLogin(ClusterPort) && !c.LocalOnly(ClusterPort) && !IsLoopback(k.Host) && !c.ClusterHostNamesLoopback
}

// checkClusterLogin refuses a cluster port on which a stranger's server could join. Its clients would need no login, and could read and
// change the streams of every account.
func (c *Config) checkClusterLogin(r *refusals) {
	k := &c.Cluster
	if !c.StrangersCanJoin() {
		return
	}

	const (
		trusted  = `if a firewall already protects the port, add "trusted_network: true" to the cluster block`
		password = `"authorization { user: route, password: ... }"`
	)
	guarded := "clients need"
	if !c.clientsNeedLogin() {
		guarded = "the system account needs"
	}
	danger := guarded + " a login, but a server on another machine could join through the cluster port without one, and read everything; "

	_, hasBlock := c.positions["cluster"]
	login, hasPassword := c.positions["cluster.authorization.password"]
	switch {
	case login.unreadable, c.positions["cluster.trusted_network"].unreadable, c.positions["cluster.tls.ca_file"].unreadable:
		// The operator has tried to protect the port, and Apply has said what is wrong with that.
	case k.TLS != nil:
		r.add("cluster.tls", "the tls block of the cluster has no ca_file, so a certificate from any public authority admits a server; "+
			"name your own authority in ca_file, or add "+password+" to the cluster block; "+trusted)
	case !c.clientsNeedLogin() && !c.systemHasLogin():
	case hasPassword:
		r.add("cluster.authorization", "%s", danger+"the URL of --cluster replaces this authorization, so write it as nats://USER:PASSWORD@HOST:PORT")
	case !hasBlock:
		r.add("", "%s", danger+"write the URL of --cluster as nats://USER:PASSWORD@HOST:PORT; "+trusted+" of a file")
	default:
		r.add(c.positions.first("cluster.listen", "cluster.host", "cluster.port"), "%s",
			danger+"add "+password+", or tls with a ca_file, to the cluster block of every server; "+trusted)
	}
}

// clientsNeedLogin reports whether a login protects anything from other machines, apart from the system account. It does not if they can
// use the client port without credentials, and then reach all data.
func (c *Config) clientsNeedLogin() bool {
	if c.HasLogin(ClientPort) || c.TLS.Verifies() || c.NoAuthUser != "" && !c.guestReachesEverything() {
		return true
	}
	if !c.LocalOnly(ClientPort) && !IsLoopback(c.Host) && !c.HostNamesLoopback {
		return false
	}
	return c.WebSocket.Port != 0 && c.HasLogin(WebSocketPort) || c.MQTT.Port != 0 && c.HasLogin(MQTTPort) ||
		c.LeafNodes.Port != 0 && c.HasLogin(LeafPort)
}

// systemHasLogin reports whether the file or the environment gives the system account a user. A server that joins needs no such login.
func (c *Config) systemHasLogin() bool {
	hasUsers := func(a Account) bool { return a.Name == c.SystemAccount && len(a.Users) > 0 }
	return c.SystemLoginFromEnvironment && c.SystemAccount != "" || slices.ContainsFunc(c.Accounts, hasUsers)
}

// guestReachesEverything reports whether the no_auth_user has no restrictions, and its account is the only one beside the system account.
func (c *Config) guestReachesEverything() bool {
	home, a := c.AccountOf(c.NoAuthUser), &c.Authorization
	isRestricted := func(u User) bool { return u.Name == c.NoAuthUser && u.Permissions != nil }
	hides := func(account Account) bool {
		if account.Name != home {
			return account.Name != c.SystemAccount
		}
		return account.Permissions != nil || slices.ContainsFunc(account.Users, isRestricted)
	}
	if home == GlobalAccount && (a.Permissions != nil || slices.ContainsFunc(a.Users, isRestricted)) {
		return false
	}
	usesGlobal := a.User != "" || len(a.Users) > 0
	return (home == GlobalAccount || !usesGlobal) && !slices.ContainsFunc(c.Accounts, hides)
}

// checkCertificateLogins refuses a port whose only login is a certificate, if anybody can get one or can do without.
func (c *Config) checkCertificateLogins(r *refusals) {
	for _, p := range []struct {
		port   Port
		option string
		tls    *TLS
		open   bool
	}{
		{ClientPort, "tls", c.TLS, true},
		{WebSocketPort, "websocket.tls", c.WebSocket.TLS, c.WebSocket.Port != 0},
		{MQTTPort, "mqtt.tls", c.MQTT.TLS, c.MQTT.Port != 0},
		{LeafPort, "leafnodes.tls", c.LeafNodes.TLS, c.LeafNodes.Port != 0},
	} {
		if !p.open || !p.tls.Verifies() || p.tls.SelectsCertificates() || c.HasLogin(p.port) ||
			c.positions[p.option+".ca_file"].unreadable {
			continue
		}
		remedy := "name your own authority in ca_file (--tlscacert)"
		if p.tls.Provided {
			remedy = "name your own authority in the ClientCAs of Options.TLSConfig"
		}
		r.add(p.option+".verify", "%s: a certificate is the only login on this port, and without an authority of your own, verify admits "+
			"a certificate from any public authority; %s, or add users", p.option, remedy)
	}

	// Where certificates stand for users, a client without one is nobody, or the no_auth_user that the operator has chosen.
	mapsUsers := c.TLS.mapsUsers() && c.HasUsers() && !c.OnlySystemHasUsers()
	if c.TLS.Verifies() && c.acceptsPlainClients() && !mapsUsers && !c.demandsSecret(auth.Standard, false, "") {
		r.add("allow_non_tls", "a certificate is the only login of clients, but allow_non_tls admits clients without one; remove "+
			`allow_non_tls, or add users; if everybody is meant to get in, write "verify: optional"`)
	}
}

// checkClusterAuthority refuses a cluster port on which a user could join with its certificate, and so escape its account and permissions.
func (c *Config) checkClusterAuthority(r *refusals) {
	if c.clientCertificatesAdmitServers() && !c.positions["cluster.authorization.password"].unreadable {
		r.add("cluster.tls.ca_file", "clients and servers have the same ca_file, so a client's certificate also admits a server, which can "+
			`read everything; add "authorization { user: route, password: ... }" to the cluster block of every server, or give the cluster `+
			`an authority of its own; if a firewall already protects the port, add "trusted_network: true" to the cluster block`)
	}
}

// clientCertificatesAdmitServers reports whether the authority that issues certificates to users is all that protects the cluster port.
func (c *Config) clientCertificatesAdmitServers() bool {
	k := &c.Cluster
	if k.Port == 0 || k.TLS == nil || k.TLS.CAFile == "" || !c.HasUsers() || IsLoopback(k.Host) {
		return false
	}
	sharesAuthority := func(t *TLS) bool { return t.Verifies() && t.CAFile == k.TLS.CAFile }
	return !k.TrustedNetwork && k.Password == "" && !k.ChecksCertificateNames() && len(k.TLS.Pinned) == 0 &&
		slices.ContainsFunc([]*TLS{c.TLS, c.WebSocket.TLS, c.MQTT.TLS, c.LeafNodes.TLS}, sharesAuthority)
}

// acceptsPlainClients reports whether the client port serves connections without TLS. A handshake that always comes first overrules
// allow_non_tls.
func (c *Config) acceptsPlainClients() bool {
	return c.TLS == nil || c.AllowNonTLS && (!c.TLS.HandshakeFirst || c.TLS.FallbackNanos > 0)
}
