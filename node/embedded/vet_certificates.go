package embedded

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/configfile"
	"weir/transport/tcp"
)

// Only a handshake tests a certificate, and open connections need none. So a bad renewal can go unnoticed until a restart, weeks later.
// This file warns when such a certificate is loaded. It never refuses one, because the other side may have other rules than this server.

// tlsUse is a tls block with the content of its files.
type tlsUse struct {
	// name is how a warning begins.
	name   string
	block  *config.TLS
	loaded *tls.Config
}

// chain is a certificate of this server, followed by the intermediate certificates in its file.
type chain struct {
	file  string
	certs []*x509.Certificate
}

// vetCertificates adds notices about certificates that a handshake would reject.
func (s *settings) vetCertificates() {
	for _, port := range []struct {
		name  string
		block *config.TLS
		guard *tcp.Guard
		open  bool
	}{
		{name: "tls", block: s.TLS, guard: s.guard, open: true},
		{name: "websocket", block: s.WebSocket.TLS, guard: s.webGuard(), open: true},
		{name: "mqtt", block: s.MQTT.TLS, guard: s.mqttGuard(), open: true},
		{name: "leafnodes", block: s.LeafNodes.TLS, guard: s.leafNodes.Guard, open: s.LeafNodes.Port != 0},
	} {
		if port.open && port.guard != nil && !port.block.Provided {
			s.vetListener(tlsUse{port.name, port.block, port.guard.Config})
		}
	}

	for _, r := range s.leafNodes.Remotes {
		name := "leafnodes: remote " + r.Config.URLs[0].Address
		if r.TLS != nil && !r.Config.Disabled {
			s.vetDialer(tlsUse{name, r.Config.TLS, r.TLS})
		}
		if r.ProxyTLS != nil && !r.Config.Disabled {
			s.vetDialer(tlsUse{name + ": proxy", r.Config.Proxy.TLS, r.ProxyTLS})
		}
	}
	if loaded, err := s.resolverTLS(); err == nil && loaded != nil {
		s.vetDialer(tlsUse{"resolver_tls", s.Trust.TLS, loaded})
	}
	if s.routes != nil && s.routes.ServerTLS != nil {
		s.vetRoutes(tlsUse{"cluster", s.Cluster.TLS, s.routes.ServerTLS})
	}
}

func (s *settings) vetListener(u tlsUse) {
	for _, c := range u.chains() {
		s.vetDates(u, c)
		if !c.allows(x509.ExtKeyUsageServerAuth) {
			s.noticef("%s: the key usage of the certificate %s lacks server authentication (serverAuth), so clients will reject it; "+
				"get a certificate for servers", u.name, c.file)
		}
		if !c.namesHosts() {
			s.noticef("%s: the certificate %s has no DNS name or IP address as a subject alternative name, so most clients will reject it; "+
				"get a certificate that names this server there", u.name, c.file)
		}
	}

	if u.block.Verify || u.block.VerifyOptional {
		s.vetAuthorities(u)
	} else if len(u.block.Pinned) > 0 {
		s.noticef("%s: pinned_certs is set, but the port asks for no certificates, so it will reject every TLS client; set verify: true", u.name)
	}
}

// vetDialer is for a connection that this server opens to a server with unknown settings.
func (s *settings) vetDialer(u tlsUse) {
	chains := u.chains()
	for _, c := range chains {
		s.vetDates(u, c)
	}
	forClients := func(c chain) bool { return c.allows(x509.ExtKeyUsageClientAuth) }
	if len(chains) > 0 && !slices.ContainsFunc(chains, forClients) {
		s.noticef("%s: the key usage of the certificate %s lacks client authentication (clientAuth), so a server that asks for a "+
			"certificate will reject it; get a certificate for clients", u.name, chains[0].file)
	}
	if !u.block.Insecure {
		s.vetAuthorities(u)
	}
}

// vetRoutes checks the certificates as another server with the same cluster block would.
func (s *settings) vetRoutes(u tlsUse) {
	chains := u.chains()
	if len(chains) == 0 {
		return
	}
	current := true
	for _, c := range chains {
		current = s.vetDates(u, c) && current
	}

	// Of several certificates, a server that dials presents the first whose authority the other side accepts.
	trusted := func(c chain) bool { return c.verify(u.loaded.ClientCAs, s.loaded) == nil }
	dialing := chains[max(0, slices.IndexFunc(chains, trusted))]
	if !dialing.allows(x509.ExtKeyUsageClientAuth) {
		s.noticef("cluster: the key usage of the certificate %s lacks client authentication (clientAuth), so the other servers will reject "+
			"the routes that this server opens; get a certificate with both serverAuth and clientAuth, if need be from a private authority",
			dialing.file)
	}
	if err := dialing.verify(u.loaded.ClientCAs, s.loaded); err != nil && current {
		s.noticef("cluster: servers that trust the same authorities as this one will reject the certificate %s: %v; check ca_file, and "+
			"that the certificate's file includes the intermediate certificates", dialing.file, err)
	}
	if err := tcp.Pins(u.block.Pinned).Check(&tls.ConnectionState{PeerCertificates: dialing.certs}); err != nil {
		s.noticef("cluster: servers with the same pinned_certs will reject the certificate %s: %v; add the key on every server", dialing.file, err)
	}
	s.vetRouteUser(u, dialing)

	if !u.block.Insecure {
		s.vetAcceptedRoutes(chains)
	}
}

// vetRouteUser is for routes that are authorized by their certificates.
func (s *settings) vetRouteUser(u tlsUse, c chain) {
	namesUser := u.block.VerifyAndMap && auth.NewCertificate(c.certs).Identifies(s.Cluster.User)
	// The other servers may list other routes than this one, so any name may do.
	mayNameRoute := u.block.CheckKnownURLs && len(c.certs[0].DNSNames) > 0
	if (u.block.VerifyAndMap || u.block.CheckKnownURLs) && !namesUser && !mayNameRoute {
		s.noticef("cluster: the certificate %s names neither the user that verify_and_map needs, nor the host that "+
			"verify_cert_and_check_known_urls needs, so servers with the same options will reject it; get a certificate with that name", c.file)
	}
}

// vetAcceptedRoutes checks what a server that dials this one verifies.
func (s *settings) vetAcceptedRoutes(chains []chain) {
	file := chains[0].file
	if !slices.ContainsFunc(chains, func(c chain) bool { return c.allows(x509.ExtKeyUsageServerAuth) }) {
		s.noticef("cluster: the key usage of the certificate %s lacks server authentication (serverAuth), so the other servers cannot open "+
			"routes to this server; get a certificate with both serverAuth and clientAuth", file)
	}
	if !slices.ContainsFunc(chains, chain.namesHosts) {
		s.noticef("cluster: the certificate %s has no DNS name or IP address as a subject alternative name, so the other servers cannot "+
			"open routes to this server; get a certificate that names this server there", file)
		return
	}

	own, all := s.routeHosts()
	covered := func(host string) bool {
		return slices.ContainsFunc(chains, func(c chain) bool { return c.certs[0].VerifyHostname(host) == nil })
	}
	// A server that is dialed at an IP address may prove the name of any route instead; see tcp.WithServerName.
	dialedByIP := slices.ContainsFunc(own, func(host string) bool { return net.ParseIP(host) != nil })
	if len(own) > 0 && !slices.ContainsFunc(own, covered) && !(dialedByIP && slices.ContainsFunc(all, covered)) {
		s.noticef("cluster: the certificate %s is not valid for %s, so the other servers cannot open routes to this server there; "+
			"get a certificate with that name", file, own[0])
	}
}

// routeHosts returns the hosts in the cluster block that evidently stand for this server, and the hosts of all routes. It asks no name server.
func (s *settings) routeHosts() (own, all []string) {
	firstLabel := func(name string) string { return strings.ToLower(strings.Split(name, ".")[0]) }
	machine, _ := os.Hostname() // "" matches no route

	for _, r := range s.Cluster.Routes {
		host, port, _ := net.SplitHostPort(r.Address) // it has been parsed before
		all = append(all, host)

		here := firstLabel(host) == firstLabel(s.ServerName) || firstLabel(host) == firstLabel(machine) || host == "localhost"
		if ip := net.ParseIP(host); ip != nil {
			bound := net.ParseIP(s.Cluster.Host)
			onAllAddresses := s.Cluster.Host == "" || bound.IsUnspecified()
			here = ip.Equal(bound) || onAllAddresses && isLocal(ip)
		}
		if here && port == strconv.Itoa(s.Cluster.Port) {
			own = append(own, host)
		}
	}
	if host, _ := config.SplitAdvertised(s.Cluster.Advertise); host != "" {
		own = append(own, host)
	}
	return own, all
}

// vetDates reports whether all certificates of a chain are valid now, and adds a notice if not.
func (s *settings) vetDates(u tlsUse, c chain) (current bool) {
	for i, cert := range c.certs {
		wrong := outOfDate(cert.NotBefore, cert.NotAfter, s.loaded)
		if wrong == "" {
			continue
		}
		which := "the certificate " + c.file
		if i > 0 {
			which = fmt.Sprintf("the intermediate certificate %q in %s", cert.Subject, c.file)
		}
		s.noticef("%s: %s %s, so handshakes that verify it will fail; renew it, or check the clock", u.name, which, wrong)
		return false
	}
	return true
}

// vetAuthorities adds a notice if no authority in ca_file is valid now. A bundle often keeps an old one beside its successor.
func (s *settings) vetAuthorities(u tlsUse) {
	if info, err := os.Stat(u.block.CAFile); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return
	}
	text, _ := configfile.ReadText(u.block.CAFile) // it has just been loaded
	wrong := ""
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue
		}
		if wrong = outOfDate(cert.NotBefore, cert.NotAfter, s.loaded); wrong == "" {
			return
		}
	}
	if wrong != "" {
		s.noticef("%s: the authority in %s %s, so this server will reject the certificates that it has issued; renew it, or check the clock",
			u.name, u.block.CAFile, wrong)
	}
}

// outOfDate says why now is outside a period of validity, or returns "". A zero end means none.
func outOfDate(start, end, now time.Time) string {
	switch {
	case !end.IsZero() && now.After(end):
		return "has expired at " + end.UTC().Format(time.RFC3339)
	case now.Before(start):
		return "is not valid before " + start.UTC().Format(time.RFC3339)
	}
	return ""
}

// chains returns the certificates of the block, the default first.
func (u tlsUse) chains() (all []chain) {
	for i, pair := range u.loaded.Certificates {
		c := chain{file: u.block.CertFile}
		if i > 0 {
			c.file = u.block.MoreCerts[i-1].CertFile
		}
		for _, encoded := range pair.Certificate {
			if cert, err := x509.ParseCertificate(encoded); err == nil {
				c.certs = append(c.certs, cert)
			}
		}
		all = append(all, c) // it is not empty, because loading parses the first
	}
	return all
}

// allows reports whether the chain may be used for a purpose. A certificate that lists no purposes allows all, and an intermediate
// certificate restricts those that it has issued.
func (c chain) allows(usage x509.ExtKeyUsage) bool {
	return !slices.ContainsFunc(c.certs, func(cert *x509.Certificate) bool {
		restricted := len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) > 0
		return restricted && !slices.Contains(cert.ExtKeyUsage, usage) && !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
	})
}

func (c chain) namesHosts() bool { return len(c.certs[0].DNSNames)+len(c.certs[0].IPAddresses) > 0 }

// verify checks that the chain leads to one of the authorities, which are those of the machine if nil. It leaves the key usages that the
// chain itself lists to allows.
func (c chain) verify(authorities *x509.CertPool, now time.Time) error {
	o := x509.VerifyOptions{
		Roots: authorities, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	for _, cert := range c.certs[1:] {
		o.Intermediates.AddCert(cert)
	}
	paths, err := c.certs[0].Verify(o)
	if err != nil || !c.allows(x509.ExtKeyUsageClientAuth) {
		return err
	}

	forClients := func(path []*x509.Certificate) bool { return chain{certs: path}.allows(x509.ExtKeyUsageClientAuth) }
	if !slices.ContainsFunc(paths, forClients) {
		return errors.New("the key usage of its authority lacks client authentication (clientAuth)")
	}
	return nil
}
