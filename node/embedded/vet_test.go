package embedded

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"
)

// renew writes a certificate for 127.0.0.1 with a change, and returns the options for its two files.
func (a *authority) renew(name string, change func(*x509.Certificate)) string {
	template := &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	change(template)
	key, file := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), filepath.Join(a.dir, name)
	der := must(x509.CreateCertificate(rand.Reader, template, a.cert, &key.PublicKey, a.key))
	writeFile(a.t, file+".pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	writeFile(a.t, file+".key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})))
	return fmt.Sprintf("cert_file: %q, key_file: %q", file+".pem", file+".key")
}

func usableFor(usages ...x509.ExtKeyUsage) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.ExtKeyUsage = usages }
}

// expectNotice checks a valid configuration, which must get just one notice that has the text, or none for "".
func expectNotice(t *testing.T, name, conf, want string) {
	t.Helper()
	_, notices, err := Check(Options{Config: conf, Flags: []string{"--store_dir", t.TempDir(), "-a", "127.0.0.1"}})
	switch {
	case err != nil:
		t.Errorf("%s is refused: %v", name, err)
	case want == "" && len(notices) == 0:
	case want == "" || len(notices) != 1 || !strings.Contains(notices[0], want) || strings.Contains(notices[0], "s3cret"):
		t.Errorf("%s: the notices are %q, want %q", name, notices, want)
	}
}

func TestCertificatesThatAHandshakeWouldRejectGetAWarning(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	trust := fmt.Sprintf(", ca_file: %q", filepath.Join(ca.dir, "ca.pem"))
	good := ca.renew("good", usableFor(x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth))
	forServers, forClients := ca.renew("servers", usableFor(x509.ExtKeyUsageServerAuth)), ca.renew("clients", usableFor(x509.ExtKeyUsageClientAuth))
	expired := ca.renew("expired", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) })
	early := ca.renew("early", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) })
	nameless := ca.renew("nameless", func(c *x509.Certificate) { c.IPAddresses = nil })
	named := ca.renew("named", func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{"n1.example"} })
	public := other.renew("public", usableFor(x509.ExtKeyUsageServerAuth))
	oldTrust := fmt.Sprintf(", ca_file: %q", filepath.Join(ca.dir, "expired.pem"))
	pin := fmt.Sprintf(", pinned_certs: [%s]", ca.issue("pinned").pin)

	cluster := func(tls, more string) string {
		return fmt.Sprintf("cluster { name: c, listen: \"127.0.0.1:6222\", tls { %s }\n%s }", tls+trust, more)
	}
	remote := func(tls string) string {
		return fmt.Sprintf(`leafnodes { remotes: [{ url: "tls://127.0.0.1:7422", tls { %s } }] }`, tls)
	}
	const self = `routes: ["nats://127.0.0.1:6222"]`
	for name, c := range map[string]struct{ conf, want string }{
		"route":                       {conf: cluster(good, self)},
		"route without key usages":    {conf: cluster(ca.renew("any", usableFor()), self)},
		"route for servers":           {conf: cluster(forServers, self), want: "lacks client authentication"},
		"route for clients":           {conf: cluster(forClients, self), want: "lacks server authentication"},
		"unverified route":            {conf: cluster(forClients+", insecure: true", self)},
		"route with two certificates": {conf: cluster("certs: [{"+public+"}, {"+forClients+"}]", self)},
		"expired route":               {conf: cluster(expired, self), want: "has expired"},
		"route of another authority":  {conf: cluster(other.renew("any", usableFor()), self), want: "unknown authority"},
		"route that is not pinned":    {conf: cluster(good+pin, self), want: "same pinned_certs"},
		"route without a name":        {conf: cluster(nameless, ""), want: "subject alternative name"},
		"route with another name":     {conf: cluster(named, self), want: "not valid for 127.0.0.1"},
		"route named after a server":  {conf: "server_name: n2\n" + cluster(named, `routes: ["nats://n1.example:6222", "nats://n2.example:6222"]`), want: "not valid for n2.example"},
		"routes only to the others":   {conf: "server_name: n1\n" + cluster(named, `routes: ["nats://n2.example:6222"]`)},
		"route advertised by address": {conf: cluster(named, `advertise: "192.0.2.1", routes: ["nats://n1.example:6222"]`)},
		"route of another user":       {conf: cluster(named+", verify_and_map: true", `authorization { user: "n2.example" }`), want: "verify_and_map"},
		"route of the user":           {conf: cluster(named+", verify_and_map: true", `authorization { user: "n1.example" }`)},

		"port":                   {conf: "tls {" + forServers + "}"},
		"port for clients":       {conf: "tls {" + forClients + "}", want: "tls: the key usage"},
		"port without a name":    {conf: "tls {" + nameless + "}", want: "subject alternative name"},
		"pins without verify":    {conf: "tls {" + good + pin + "}", want: "set verify"},
		"expired authority":      {conf: "tls { verify: true, " + good + oldTrust + "}", want: "the authority in"},
		"second certificate":     {conf: "tls { certs: [{" + good + "}, {" + expired + "}] }", want: "expired.pem has expired"},
		"early WebSocket port":   {conf: "websocket { listen: \"127.0.0.1:8080\", tls {" + early + "} }", want: "is not valid before"},
		"expired MQTT port":      {conf: "jetstream {}, mqtt { listen: \"127.0.0.1:1883\", tls {" + expired + "} }", want: "mqtt: the certificate"},
		"expired leaf port":      {conf: "leafnodes { listen: \"127.0.0.1:7422\", tls {" + expired + "} }", want: "leafnodes: the certificate"},
		"remote":                 {conf: remote(forClients + trust)},
		"remote for servers":     {conf: remote(forServers), want: "lacks client authentication"},
		"remote with old trust":  {conf: remote(good + oldTrust), want: "the authority in"},
		"remote that shows none": {conf: remote(trust[1:])},
	} {
		expectNotice(t, name, c.conf, c.want)
	}
}

func TestLoginsThatWouldBeRejectedGetAWarning(t *testing.T) {
	r, a := newRealm(), newAccount()
	expire := func(u *jwt.UserClaims) { u.Expires = 1 }
	remote := func(l login) string {
		file := filepath.Join(t.TempDir(), "leaf.creds")
		const block = "-----BEGIN X----- \r\n%s \r\n------END X------ \r\n"
		writeFile(t, file, fmt.Sprintf("\uFEFF"+block+block, l.JWT, must(l.signer.Seed())))
		return fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://127.0.0.1:7422", credentials: %q }] }`, file)
	}
	connectsAs := func(way string) login {
		return a.user(a.signer, func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add(way) })
	}
	sentinel := func(change func(*jwt.UserClaims)) string {
		return r.config(memoryResolver) + fmt.Sprintf("default_sentinel: %q", a.user(a.signer, change).JWT)
	}
	cluster := func(password, presented string) string {
		return fmt.Sprintf(`cluster { port: 6222, authorization { user: u, password: %q }, routes: ["nats://u:%s@127.0.0.1:1"] }`, password, presented)
	}
	hash := string(must(bcrypt.GenerateFromPassword([]byte("s3cret"), bcrypt.MinCost)))
	ended := newAccount()
	ended.claims.Expires = 1

	for name, c := range map[string]struct{ conf, want string }{
		"credentials":             {conf: remote(connectsAs("LEAFNODE"))},
		"expired credentials":     {conf: remote(a.user(a.signer, expire)), want: "has expired"},
		"credentials for clients": {conf: remote(connectsAs("STANDARD")), want: "connection type LEAFNODE"},
		"another seed":            {conf: remote(login{JWT: connectsAs("LEAFNODE").JWT, signer: newKey(nkeys.CreateUser)}), want: "another key"},
		"JWT of an account":       {conf: remote(login{JWT: r.systemJWT, signer: a.key}), want: "not that of a user"},
		"seed of an account":      {conf: fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://127.0.0.1:1", nkey: %q }] }`, must(a.Seed())), want: "begins with SU"},
		"sentinel":                {conf: sentinel(bearer)},
		"sentinel with a key":     {conf: sentinel(nil), want: "not a bearer token"},
		"expired sentinel":        {conf: sentinel(func(u *jwt.UserClaims) { bearer(u); expire(u) }), want: "has expired"},
		"expired account":         {conf: r.config(memoryResolver, r.signer.signs(ended.claims)), want: "its users cannot log in"},
		"hash":                    {conf: fmt.Sprintf("authorization { users: [{user: u, password: %q}] }", hash)},
		"short hash":              {conf: fmt.Sprintf("accounts { A { users: [{user: u, password: %q}] } }", hash[:59]), want: `user "u": the bcrypt hash`},
		"route password":          {conf: cluster("s3cret", "s3cret")},
		"hashed route password":   {conf: cluster(hash, "s3cret")},
		"old route password":      {conf: cluster("new", "s3cret"), want: "route to 127.0.0.1:1"},
		"old hashed password":     {conf: cluster(hash, "s3cret2"), want: "route to 127.0.0.1:1"},
	} {
		expectNotice(t, name, c.conf, c.want)
	}
}

func TestAnUnusableCertificateStopsNeitherAStartNorAReload(t *testing.T) {
	ca := newAuthority(t)
	conf := fmt.Sprintf(`cluster { name: c, listen: "127.0.0.1:-1", tls { %s, ca_file: %q } }`,
		ca.renew("route", usableFor(x509.ExtKeyUsageServerAuth)), filepath.Join(ca.dir, "ca.pem"))
	s := newTestServer(t, true).start(conf)
	s.await("lacks client authentication", 1)

	ca.renew("route", usableFor(x509.ExtKeyUsageClientAuth))
	s.reload(conf)
	s.await("lacks server authentication", 1)
}
