package embedded

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/configfile"
)

// authority signs certificates for loopback.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// certificate is one that an authority has issued.
type certificate struct {
	// options name its files in a tls block, pin is its entry for pinned_certs.
	options, pin string
	// settings are those of a client that presents it.
	settings *tls.Config
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t, dir: t.TempDir(), cert: &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}}
	a.cert, a.key = a.sign("ca", a.cert)
	return a
}

// sign writes a certificate and its key. The files begin with a byte order mark if the name is "marked".
func (a *authority) sign(name string, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	signer, mark := a.key, ""
	if signer == nil {
		signer = key
	}
	if name == "marked" {
		mark = "\uFEFF"
	}
	template.Subject = pkix.Name{CommonName: name}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	der := must(x509.CreateCertificate(rand.Reader, template, a.cert, &key.PublicKey, signer))
	for kind, block := range map[string]*pem.Block{
		".pem": {Type: "CERTIFICATE", Bytes: der}, ".key": {Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))},
	} {
		writeFile(a.t, filepath.Join(a.dir, name+kind), mark+string(pem.EncodeToMemory(block)))
	}
	return must(x509.ParseCertificate(der)), key
}

func (a *authority) issue(name string, hosts ...string) certificate {
	leaf, key := a.sign(name, &x509.Certificate{DNSNames: hosts, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	file, pool := filepath.Join(a.dir, name), x509.NewCertPool()
	pool.AddCert(a.cert)
	return certificate{
		options:  fmt.Sprintf("cert_file: %q, key_file: %q, ca_file: %q, timeout: 30", file+".pem", file+".key", filepath.Join(a.dir, "ca.pem")),
		pin:      fmt.Sprintf(`"%X"`, sha256.Sum256(leaf.RawSubjectPublicKeyInfo)),
		settings: &tls.Config{ServerName: "127.0.0.1", RootCAs: pool, Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: key}}},
	}
}

// dialTLS logs in on a port that begins with the handshake. It returns nil if the server refuses.
func (s *testServer) dialTLS(way auth.ConnType, c certificate) *rawClient {
	conn := net.Conn(tls.Client(must(net.Dial("tcp", s.addresses[way])), c.settings))
	if way == auth.WebSocket {
		upgraded, err := s.upgrade(conn)
		if err != nil {
			return nil
		}
		conn = upgraded
	}
	return open(s.t, conn).logIn(login{})
}

func TestPinnedCertificatesHoldOnEveryPort(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		ca := newAuthority(t)
		own, staying, leaving, stranger := ca.issue("server"), ca.issue("staying"), ca.issue("leaving"), ca.issue("stranger")
		text := func(pins, otherPins string) string {
			return fmt.Sprintf(`tls { %[1]s, pinned_certs: [%[2]s] }
				websocket { listen: "127.0.0.1:-1", tls { %[1]s, pinned_certs: [%[3]s] } }
				leafnodes { listen: "127.0.0.1:-1", compression: off, tls { %[1]s, pinned_certs: [%[3]s] } }`,
				own.options+", verify: true, handshake_first: true", pins, otherPins)
		}
		both := staying.pin + ", " + leaving.pin
		s.start(text(both, both))
		admits := func(way auth.ConnType, c certificate) bool {
			checks := s.weir != nil || way != auth.WebSocket // nats-server lets any verified certificate in there
			return checks && s.dialTLS(way, c) != nil
		}
		fates := map[connected]fate{}
		for _, way := range []auth.ConnType{auth.Standard, auth.WebSocket, auth.LeafNode} {
			stay, leave := s.dialTLS(way, staying), s.dialTLS(way, leaving)
			if stay == nil || leave == nil || admits(way, stranger) {
				t.Fatalf("by %v the pins do not decide", way)
			}
			fates[connected{stay, "pinned", way}], fates[connected{leave, "unpinned", way}] = stays, closed
		}
		if s.weir != nil {
			s.reload(text(staying.pin, staying.pin))
		} else {
			s.reload(text(staying.pin, both)) // nats-server reloads only the pins of the client port
		}
		for client, want := range fates {
			if s.weir == nil && client.way != auth.Standard {
				continue
			}
			client.expect(t, want)
			if want == closed && admits(client.way, leaving) {
				t.Errorf("by %v an unpinned client comes back", client.way)
			}
		}
	})
}

// TestProxyHeaderNamesTheClient has a user that may only come from the network that the proxy names.
func TestProxyHeaderNamesTheClient(t *testing.T) {
	const v2 = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0f\xc0\x00\x02\x07\x7f\x00\x00\x01\x03\xe8\x10\x7e\x04\x00\x00"
	for _, mode := range []string{"plain", "TLS", "optional TLS", "TLS first"} {
		t.Run(mode, func(t *testing.T) {
			besideReference(t, func(t *testing.T, s *testServer) {
				r, a, own := newRealm(), newAccount(), newAuthority(t).issue("server")
				more := map[string]string{
					"TLS": "tls { %s }", "optional TLS": "tls { %s }\nallow_non_tls: true", "TLS first": "tls { %s, handshake_first: true }",
				}[mode]
				s.start(r.config(memoryResolver, r.signer.signs(a.claims)) + "proxy_protocol: true\n" + strings.ReplaceAll(more, "%s", own.options))
				dial := func(header, network string) *rawClient {
					conn := must(net.Dial("tcp", s.addresses[auth.Standard]))
					must(conn.Write([]byte(header)))
					if mode == "TLS first" {
						conn = tls.Client(conn, own.settings)
					}
					c := open(t, conn)
					if c.info["client_ip"] == "127.0.0.1" && header == v2 {
						t.Error("the client is told the address of the proxy")
					}
					if mode == "TLS" || mode == "optional TLS" {
						c.secure(own.settings)
					}
					return c.logIn(a.user(a.key, func(u *jwt.UserClaims) { u.Src.Set(network) }))
				}
				sources := map[string]string{
					"PROXY TCP4 192.0.2.7 127.0.0.1 1000 4222\r\n": "192.0.2.7/32", "PROXY TCP6 2001:db8::7 ::1 1000 4222\r\n": "2001:db8::7/128",
					v2: "192.0.2.7/32", "PROXY UNKNOWN\r\n": "127.0.0.1/32", "": "127.0.0.1/32",
				}
				for header, source := range sources {
					if dial(header, source) == nil {
						t.Errorf("after %q the client does not come from %s", header, source)
					}
				}
				if shown := s.get("/connz"); strings.Count(shown, `"ip": "192.0.2.7"`) != 2 || !strings.Contains(shown, `"port": 1000`) {
					t.Errorf("/connz shows %s", shown)
				}

				// These come last, since /connz lists a refused client until its connection has closed.
				for header := range sources {
					if dial(header, "198.51.100.0/24") != nil {
						t.Errorf("after %q a user of another network is admitted", header)
					}
				}
			})
		})
	}
}

// logLines is a log that a test can wait for.
type logLines struct {
	slog.Handler
	mu    sync.Mutex
	lines []string
	grown chan struct{}
}

func newLogLines() *logLines {
	return &logLines{Handler: slog.DiscardHandler, grown: make(chan struct{})}
}

func (l *logLines) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (l *logLines) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, r.Message)
	close(l.grown)
	l.grown = make(chan struct{})
	return nil
}

// count returns how many lines have the text, and a channel that is closed with the next line.
func (l *logLines) count(text string) (n int, grown <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n, l.grown
}

// await waits until Weir has logged a text n times.
func (s *testServer) await(text string, n int) {
	s.t.Helper()
	s.weir.logQueue.Target().(*logLines).await(s.t, text, n)
}

func (l *logLines) await(t *testing.T, text string, n int) {
	t.Helper()
	late := time.After(patience)
	for {
		got, grown := l.count(text)
		if got >= n {
			return
		}
		select {
		case <-grown:
		case <-late:
			l.mu.Lock()
			defer l.mu.Unlock()
			t.Fatalf("%q is not logged:\n%s", text, strings.Join(l.lines, "\n"))
		}
	}
}

// The log lines about routes.
const (
	routeCreated = "Route connection created"
	routeClosed  = "Router connection closed"
)

// member returns the configuration of a server of a cluster.
func member(name, options string, routes ...string) string {
	return fmt.Sprintf("server_name: %s\ncluster { name: c, listen: \"127.0.0.1:-1\", routes: [%s]\n%s\n}\n", name, strings.Join(routes, ", "), options)
}

func (s *testServer) route(credentials string) string {
	return fmt.Sprintf(`"nats://%s%v"`, credentials, s.weir.host.ClusterAddr())
}

func TestRoutesAreAdmittedByPasswordOrCertificate(t *testing.T) {
	ca := newAuthority(t)
	seed, friend, stranger := ca.issue("seed"), ca.issue("friend", "*.cluster.invalid"), ca.issue("stranger", "n1.other.invalid")
	hash := string(must(bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)))
	password := func(text string) string { return fmt.Sprintf("authorization { user: r, password: %q }", text) }
	with := func(c certificate, more string) string { return "tls { " + c.options + ", " + more + " }\n" }
	const suite = "handshake_first: true, cipher_suites: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384], curve_preferences: "
	for name, c := range map[string]struct{ seed, admitted, refused, reason string }{
		"bcrypt": {password(hash) + `, routes: ["nats://r:pw@127.0.0.1:0"]`, password("pw"), password("other"), "user or password"},
		"pinned": {with(seed, "pinned_certs: ["+friend.pin+"]"), with(friend, ""), with(stranger, ""), "not pinned"},
		"mapped": {with(seed, "verify_and_map: true") + `authorization { user: "CN=friend" }`, with(friend, ""), with(stranger, ""), "certificate names neither"},
		"curves": {with(seed, suite+"[CurveP384]"), with(friend, suite+"[CurveP384]"), with(friend, suite+"[CurveP256]"), "TLS route handshake"},
		"known hosts": {
			with(seed, "verify_cert_and_check_known_urls: true") + `routes: ["nats://localhost:0"]`,
			with(ca.issue("known", "LocalHost"), ""), with(friend, ""), "certificate names neither",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, true).start(member("seed", c.seed))
			newTestServer(t, true).start(member("refused", c.refused, s.route("")))
			s.await(c.reason, 1)
			newTestServer(t, true).start(member("admitted", c.admitted, s.route("")))
			s.await("Remote: admitted", 1)
			if routes := s.weir.host.Routes(); len(routes) != 1 {
				t.Errorf("the routes are %+v", routes)
			}
		})
	}
}

// TestSeedNeedsOnlyTheHash has a seed without routes, and two servers that find each other through it.
func TestSeedNeedsOnlyTheHash(t *testing.T) {
	options := fmt.Sprintf("authorization { user: r, password: %q }", must(bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)))
	seed := newTestServer(t, true).start(member("a", options))
	b := newTestServer(t, true).start(member("b", options, seed.route("r:pw@")))
	newTestServer(t, true).start(member("c", options, seed.route("r:pw@")))
	seed.await("Remote: b", 1)
	seed.await("Remote: c", 1)
	b.await("Remote: c", 1)
}

func TestReloadChangesThePasswordAndPinsOfRoutes(t *testing.T) {
	ca := newAuthority(t)
	own, other := ca.issue("a"), ca.issue("b")
	options := func(c certificate, password, pins string) string {
		return fmt.Sprintf("authorization { user: r, password: %s }, tls { %s, pinned_certs: [%s] }", password, c.options, pins)
	}
	a := newTestServer(t, true).start(member("a", options(own, "old", "")))
	b := newTestServer(t, true).start(member("b", options(other, "old", ""), a.route("")))
	a.await(routeCreated, 1)
	a.reload(member("a", options(own, "new", "")))
	a.await("user or password of the cluster are wrong", 1)
	b.reload(member("b", options(other, "new", ""), a.route("")))
	a.await(routeCreated, 2)
	a.reload(member("a", options(own, "new", own.pin)))
	a.await(routeClosed+": certificate not pinned", 1)
}

func TestReloadAnnouncesNewAddresses(t *testing.T) {
	a := newTestServer(t, true).start(member("a", ""))
	b := newTestServer(t, true).start(member("b", "", a.route("")))
	b.await(routeCreated, 1)
	learned := make(chan []string, 64)
	b.connect(nats.DiscoveredServersHandler(func(nc *nats.Conn) { learned <- nc.DiscoveredServers() }))
	a.reload(member("a", "") + `client_advertise: "127.0.0.9:4999"`)
	for late := time.After(patience); ; {
		select {
		case urls := <-learned:
			if slices.Contains(urls, "nats://127.0.0.9:4999") {
				return
			}
		case <-late:
			t.Fatal("the client of the other server does not learn the address")
		}
	}
}

// TestReloadAnnouncesOnlyChangedOptions matters because an announcement closes all routes, and interfaces come and go between reloads.
func TestReloadAnnouncesOnlyChangedOptions(t *testing.T) {
	for name, change := range map[string]func(*config.Config){
		"":                    func(c *config.Config) { c.MaxPayloadBytes++ },
		"client_advertise":    func(c *config.Config) { c.ClientAdvertise = "h:1" },
		"websocket advertise": func(c *config.Config) { c.WebSocket.Advertise = "h:1" },
		"cluster advertise":   func(c *config.Config) { c.Cluster.Advertise = "h:1" },
		"no_advertise":        func(c *config.Config) { c.Cluster.NoAdvertise = true },
	} {
		was, next := config.Default(), config.Default()
		change(&next)
		if announced := changedURLs(&was, &next) != nil; announced != (name != "") {
			t.Errorf("a change of %q is announced: %t", name, announced)
		}
	}
}

func TestResolverTakesRenewedCertificatesWithoutAReload(t *testing.T) {
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("jwt")) }))
	old, renewed := newAuthority(t), newAuthority(t)
	web.TLS = renewed.issue("web").settings
	web.StartTLS()
	defer web.Close()
	file := filepath.Join(old.dir, "ca.pem")
	text := newRealm().config("URL("+web.URL+"/)") + fmt.Sprintf("resolver_tls { ca_file: %q }", file)
	s := must(load(&Options{ConfigFile: newTestServer(t, true).write(text)}, nil))
	writeFile(t, file, string(must(configfile.ReadText(filepath.Join(renewed.dir, "ca.pem")))))
	if got, err := s.fetch("A"); got != "jwt" {
		t.Error(err)
	}
}
