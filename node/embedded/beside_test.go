package embedded

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/spec/natsserver"
	"weir/transport/tcp"
)

// patience is how long anything may take.
const patience = 2 * time.Minute

// allPorts opens a port of each kind.
const allPorts = `
	websocket { listen: "127.0.0.1:-1", no_tls: true }
	leafnodes { listen: "127.0.0.1:-1", compression: off }
`

// testServer is Weir in this process, or a process of nats-server. @DIR@ in its configuration stands for a directory of its own.
type testServer struct {
	t         *testing.T
	weir      *process // nil for nats-server
	dir       string
	addresses map[auth.ConnType]string
	http      string
	hangUp    func() error
	stop      func()
}

// besideReference runs a test with nats-server, which validates its expectations, and with Weir.
func besideReference(t *testing.T, test func(t *testing.T, s *testServer)) {
	for _, name := range []string{"nats-server", "weir"} {
		t.Run(name, func(t *testing.T) { test(t, newTestServer(t, name == "weir")) })
	}
}

func newTestServer(t *testing.T, weir bool) *testServer {
	s := &testServer{t: t, dir: t.TempDir()}
	if weir {
		s.weir = &process{}
	}
	return s
}

func (s *testServer) write(text string) (file string) {
	file = filepath.Join(s.dir, "server.conf")
	writeFile(s.t, file, "listen: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\n"+strings.ReplaceAll(text, "@DIR@", filepath.ToSlash(s.dir)))
	return file
}

func (s *testServer) start(text string) *testServer {
	s.t.Helper()
	if s.weir != nil {
		s.startWeir(s.write(text))
	} else {
		s.startReference(s.write(text))
	}
	s.t.Cleanup(s.stop)
	return s
}

func (s *testServer) startWeir(file string) {
	s.t.Helper()
	p := startProcess(s.t, &Options{ConfigFile: file})
	s.weir, s.hangUp = p, p.reload
	s.stop = sync.OnceFunc(func() { _ = p.shutdown() })
	s.http = "http://" + p.monitor.addr().String()
	s.addresses = map[auth.ConnType]string{
		auth.Standard: p.host.Addr().String(), auth.WebSocket: fmt.Sprint(p.host.WebAddr()), auth.LeafNode: fmt.Sprint(p.host.LeafAddr()),
		auth.MQTT: fmt.Sprint(p.host.MQTTAddr()),
	}
}

func (s *testServer) startReference(file string) {
	s.t.Helper()
	r := natsserver.Start(s.t, natsserver.Options{File: file, Monitor: true})
	s.http, s.hangUp = r.MonitorURL(), r.Reload
	s.stop = func() { _ = r.Stop() } // the end of the test reports the error
	s.addresses = map[auth.ConnType]string{
		auth.Standard: fmt.Sprint("127.0.0.1:", r.Client), auth.WebSocket: fmt.Sprint("127.0.0.1:", r.WebSocket),
		auth.LeafNode: fmt.Sprint("127.0.0.1:", r.LeafNode), auth.MQTT: fmt.Sprint("127.0.0.1:", r.MQTT),
	}
}

func (s *testServer) reload(text string) {
	s.t.Helper()
	s.write(text)
	if err := s.hangUp(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *testServer) connect(options ...nats.Option) *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(s.addresses[auth.Standard], append(options, nats.Timeout(patience), nats.NoReconnect())...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(nc.Close)
	return nc
}

// key is a pair of keys.
type key struct {
	nkeys.KeyPair
	public string
}

func newKey(create func(nkeys.Alg) (nkeys.KeyPair, error)) key {
	pair := must(create(nkeys.AlgEd25519))
	return key{pair, must(pair.PublicKey())}
}

func (k key) signs(claims jwt.Claims) string { return must(claims.Encode(k)) }

// login holds the fields of a CONNECT, and the key that signs the nonce.
type login struct {
	User  string `json:"user,omitempty"`
	Pass  string `json:"pass,omitempty"`
	Token string `json:"auth_token,omitempty"`
	Nkey  string `json:"nkey,omitempty"`
	JWT   string `json:"jwt,omitempty"`
	Sig   string `json:"sig,omitempty"`
	Name  string `json:"name"`
	Talks bool   `json:"verbose"`
	// Protocol is 1 for a client that wants to be told its account.
	Protocol int `json:"protocol,omitempty"`
	signer   key
}

// option logs in a client of the Go library with the JWT.
func (l login) option() nats.Option { return nats.UserJWTAndSeed(l.JWT, string(must(l.signer.Seed()))) }

// rawClient is a client or a leaf node that shows what the server sends, and never reconnects.
type rawClient struct {
	conn  net.Conn
	lines *bufio.Reader
	info  map[string]any // the latest
}

// open reads the INFO on a connection.
func open(t *testing.T, conn net.Conn) *rawClient {
	t.Cleanup(func() { _ = conn.Close() })
	must(0, conn.SetDeadline(time.Now().Add(patience)))
	c := &rawClient{conn: conn, lines: bufio.NewReader(conn)}
	line, err := c.lines.ReadString('\n')
	if err == nil {
		must(0, json.Unmarshal([]byte(strings.TrimPrefix(line, "INFO ")), &c.info))
	}
	return c
}

// dial connects to a port and logs in. It returns nil if the server refuses.
func (s *testServer) dial(way auth.ConnType, l login) *rawClient {
	conn := must(net.Dial("tcp", s.addresses[way]))
	if way == auth.WebSocket {
		conn = must(s.upgrade(conn))
	}
	return open(s.t, conn).logIn(l)
}

func (s *testServer) upgrade(conn net.Conn) (net.Conn, error) {
	conn, _, err := tcp.RequestWebSocket(conn, &url.URL{Host: s.addresses[auth.WebSocket], Path: "/"}, false, false)
	return conn, err
}

// secure goes on with TLS.
func (c *rawClient) secure(settings *tls.Config) {
	c.conn = tls.Client(c.conn, settings)
	c.lines = bufio.NewReader(c.conn)
}

// logIn returns c, or nil if the server refuses.
func (c *rawClient) logIn(l login) *rawClient {
	if nonce, _ := c.info["nonce"].(string); l.signer.KeyPair != nil {
		l.Sig = base64.RawURLEncoding.EncodeToString(must(l.signer.Sign([]byte(nonce))))
	}
	l.Name = nats.NewInbox() // leaf nodes of the same name would replace each other
	if _, open := c.exchange("CONNECT " + string(must(json.Marshal(l))) + "\r\n"); !open {
		return nil
	}
	return c
}

func (s *testServer) admits(l login) bool { return s.dial(auth.Standard, l) != nil }

// exchange sends operations, and returns the errors that they cause and whether the connection is open afterwards.
func (c *rawClient) exchange(ops string) (errors string, open bool) {
	_, _ = c.conn.Write([]byte(ops + "PING\r\n")) // reading shows whether the connection is closed
	errors, err := c.readUntil("PONG")
	return errors, err == nil
}

// readUntil reads through a line with the prefix, and returns the errors before it.
func (c *rawClient) readUntil(prefix string) (errors string, err error) {
	for {
		line, err := c.lines.ReadString('\n')
		if args, isInfo := strings.CutPrefix(line, "INFO "); isInfo && err == nil {
			must(0, json.Unmarshal([]byte(args), &c.info))
		}
		switch {
		case err != nil, strings.HasPrefix(line, prefix):
			return errors, err
		case strings.HasPrefix(line, "-ERR"):
			errors += line
		}
	}
}

// serveCallout answers the callout requests that nc receives. admit returns the user JWT.
func serveCallout(nc *nats.Conn, signer key, admit func(*jwt.AuthorizationRequestClaims) string) {
	must(nc.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		request := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience = request.Server.ID
		if response.Jwt = admit(request); response.Jwt == "" {
			response.Error = "refused"
		}
		_ = m.Respond([]byte(signer.signs(response))) // the test may be over
	}))
	must(0, nc.FlushTimeout(patience))
}

// realm is an operator with a system account.
type realm struct {
	operator, signer, system key
	claims                   *jwt.OperatorClaims
	systemJWT                string
	admin                    login
}

func newRealm() *realm {
	r := &realm{operator: newKey(nkeys.CreateOperator), signer: newKey(nkeys.CreateOperator)}
	r.claims = jwt.NewOperatorClaims(r.operator.public)
	r.claims.SigningKeys.Add(r.signer.public)
	system := newAccount()
	r.system, r.systemJWT = system.key, r.signer.signs(system.claims)
	r.claims.SystemAccount = system.public
	r.admin = system.user(system.signer, nil)
	return r
}

// The resolvers of a realm.
const (
	memoryResolver = "MEMORY"
	fullResolver   = `{ type: full, dir: "@DIR@/jwt", allow_delete: true, timeout: "1ms" }`
)

// config returns a configuration that preloads the system account and others.
func (r *realm) config(resolver string, accounts ...string) string {
	text := fmt.Sprintf("operator: %q\nresolver: %s\nauthorization { timeout: 30 }\n", issuedAt(r.claims, r.operator, time.Unix(1, 0)), resolver)
	if strings.HasPrefix(resolver, "URL") {
		return text
	}
	text += "resolver_preload {\n"
	for _, account := range append(accounts, r.systemJWT) {
		text += fmt.Sprintf("%s: %q\n", must(jwt.DecodeAccountClaims(account)).Subject, account)
	}
	return text + "}\n"
}

// request sends a request in the system account and returns the response.
func (r *realm) request(s *testServer, subject, body string) string {
	s.t.Helper()
	return string(must(s.connect(r.admin.option()).Request(subject, []byte(body), patience)).Data)
}

func (r *realm) push(s *testServer, account string) string {
	s.t.Helper()
	return r.request(s, "$SYS.REQ.ACCOUNT."+must(jwt.DecodeAccountClaims(account)).Subject+".CLAIMS.UPDATE", account)
}

// issuedAt returns the JWT of claims with a time of issue, which the library always sets to the present.
func issuedAt(claims jwt.Claims, signer key, at time.Time) string {
	header, _, _ := strings.Cut(signer.signs(claims), ".")
	claims.Claims().IssuedAt = at.Unix()
	claims.Claims().ID = at.String()
	text := header + "." + base64.RawURLEncoding.EncodeToString(must(json.Marshal(claims)))
	return text + "." + base64.RawURLEncoding.EncodeToString(must(signer.Sign([]byte(text))))
}

// account is an account with a plain signing key and a scoped one.
type account struct {
	key
	signer, role key
	claims       *jwt.AccountClaims
	scope        *jwt.UserScope
}

func newAccount() *account {
	a := &account{key: newKey(nkeys.CreateAccount), signer: newKey(nkeys.CreateAccount), role: newKey(nkeys.CreateAccount), scope: jwt.NewUserScope()}
	a.claims = jwt.NewAccountClaims(a.public)
	a.scope.Key = a.role.public
	a.claims.SigningKeys.Add(a.signer.public)
	a.claims.SigningKeys.AddScopedSigner(a.scope)
	return a
}

// issue returns the JWT of a user that one of the account's keys has signed. change may be nil.
func (a *account) issue(user string, by key, change func(*jwt.UserClaims)) string {
	claims := jwt.NewUserClaims(user)
	claims.SetScoped(by.public == a.role.public)
	if by.public != a.public {
		claims.IssuerAccount = a.public
	}
	if change != nil {
		change(claims)
	}
	return by.signs(claims)
}

// user returns the login of a new user.
func (a *account) user(by key, change func(*jwt.UserClaims)) login {
	own := newKey(nkeys.CreateUser)
	return login{JWT: a.issue(own.public, by, change), signer: own}
}

func bearer(u *jwt.UserClaims) { u.BearerToken = true }
