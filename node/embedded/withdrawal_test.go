package embedded

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"weir/node/auth"
	"weir/spec/gate"
	"weir/spec/soak"
)

// fate is what becomes of a connected client.
type fate string

const (
	stays  fate = "stays"
	closed fate = "is closed"
	// denied may no longer publish to the subject "probe", cutOff is closed for a payload of 100 bytes.
	denied fate = "is denied"
	cutOff fate = "is cut off"
	// unchecked marks a case in which nats-server differs from Weir.
	unchecked fate = ""
)

// connected is a client with two subscriptions.
type connected struct {
	*rawClient
	kind string
	way  auth.ConnType
}

// connectAll connects each kind of login to each port.
func (s *testServer) connectAll(logins map[string]login) (all []connected) {
	s.t.Helper()
	for kind, l := range logins {
		for _, way := range []auth.ConnType{auth.Standard, auth.WebSocket, auth.LeafNode} {
			c := s.dial(way, l)
			if c == nil {
				s.t.Fatalf("%s by %v is refused from the start", kind, way)
			}
			subscribe := "SUB a 1\r\nSUB b 2\r\n"
			if way.Leaf() {
				subscribe = "LS+ a\r\nLS+ b\r\n"
			}
			if complaint, open := c.exchange(subscribe); !open || complaint != "" {
				s.t.Fatalf("%s by %v cannot subscribe: %s", kind, way, complaint)
			}
			all = append(all, connected{c, kind, way})
		}
	}
	return all
}

// expect checks the fate of the client.
func (c connected) expect(t *testing.T, want fate) {
	t.Helper()
	got := stays
	switch {
	case want == unchecked:
		return
	case want == closed:
		if _, err := c.readUntil("the end"); !errors.Is(err, os.ErrDeadlineExceeded) {
			got = closed
		}
	default:
		publish := "PUB"
		if c.way.Leaf() {
			publish = "LMSG"
		}
		complaint, open := c.exchange(publish + " probe 100\r\n" + strings.Repeat("x", 100) + "\r\n")
		switch {
		case strings.Contains(complaint, "Maximum Payload"):
			got = cutOff
		case strings.Contains(complaint, "Permissions Violation"):
			got = denied
		case !open:
			got = closed
		}
	}
	if got != want {
		t.Errorf("%s by %v %s, want: %s", c.kind, c.way, got, want)
	}
}

// only closes the kinds of login that have one of the words in their names.
func only(words ...string) func(connected) fate {
	return func(c connected) fate {
		for _, word := range words {
			if strings.Contains(c.kind, word) {
				return closed
			}
		}
		return stays
	}
}

func everybody(connected) fate { return closed }

// byWay has one fate for clients and another for leaf nodes.
func byWay(clients, leafNodes fate) func(connected) fate {
	return func(c connected) fate {
		if c.way.Leaf() {
			return leafNodes
		}
		return clients
	}
}

// operatorMatrix has clients of one account that have logged in with a JWT of each kind, or through the callout of another account.
type operatorMatrix struct {
	*realm
	target, gate *account
	service      login
	sentinel     string
	logins       map[string]login

	mu    sync.Mutex
	users []string // the keys of all users
}

func newOperatorMatrix() *operatorMatrix {
	m := &operatorMatrix{realm: newRealm(), target: newAccount(), gate: newAccount()}
	a := m.target
	m.service = m.gate.user(m.gate.key, nil)
	m.gate.claims.Authorization.AuthUsers.Add(m.service.signer.public)
	m.gate.claims.Authorization.AllowedAccounts.Add(a.public)
	sentinel, entrance := a.user(a.key, bearer), m.gate.user(m.gate.signer, bearer).JWT
	m.sentinel, m.users = sentinel.JWT, []string{sentinel.signer.public}
	m.logins = map[string]login{
		"account key": a.user(a.key, nil), "signing key": a.user(a.signer, nil), "role": a.user(a.role, nil), "bearer": a.user(a.key, bearer),
	}
	for _, l := range m.logins {
		m.users = append(m.users, l.signer.public)
	}
	m.logins["sentinel"] = login{}
	for _, by := range []string{"account key", "signing key", "role"} {
		m.logins["callout with "+by] = login{JWT: entrance, Token: by}
	}
	return m
}

func (m *operatorMatrix) admit(request *jwt.AuthorizationRequestClaims) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.users = append(m.users, request.UserNkey)
	a := m.target
	signers := map[string]key{"account key": a.key, "signing key": a.signer, "role": a.role}
	return a.issue(request.UserNkey, signers[request.ConnectOptions.Token], nil)
}

func (m *operatorMatrix) config(resolver string) string {
	accounts := []string{m.signer.signs(m.target.claims), m.signer.signs(m.gate.claims)}
	return m.realm.config(resolver, accounts...) + allPorts + fmt.Sprintf("default_sentinel: %q\n", m.sentinel)
}

func (m *operatorMatrix) start(s *testServer, resolver string) []connected {
	s.start(m.config(resolver))
	serveCallout(s.connect(m.service.option()), m.gate.key, m.admit)
	return s.connectAll(m.logins)
}

// TestAccountUpdatesReachEveryClient withdraws access in each way that the JWT of an account has, from each kind of login on each port. Some of
// the JWTs are also delivered in the other ways.
func TestAccountUpdatesReachEveryClient(t *testing.T) {
	gate.Only(t, "starts many servers")

	for name, c := range map[string]struct {
		withdraw func(m *operatorMatrix, a *jwt.AccountClaims)
		want     func(connected) fate
		// reference is set where nats-server does less.
		reference func(connected) fate
	}{
		"nothing": {withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Name = "renamed" }, want: only()},
		"revoke each": {withdraw: func(m *operatorMatrix, a *jwt.AccountClaims) {
			m.mu.Lock()
			defer m.mu.Unlock()
			for _, user := range m.users {
				a.Revoke(user)
			}
		}, want: everybody},
		"revoke all":      {withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Revoke(jwt.All) }, want: everybody},
		"revoke the past": {withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.RevokeAt(jwt.All, time.Unix(1, 0)) }, want: only()},
		"remove signing key": {
			withdraw: func(m *operatorMatrix, a *jwt.AccountClaims) { a.SigningKeys.Remove(m.target.signer.public) }, want: only("signing key"),
		},
		"remove role": {withdraw: func(m *operatorMatrix, a *jwt.AccountClaims) { a.SigningKeys.Remove(m.target.role.public) }, want: only("role")},
		"change role": {withdraw: func(m *operatorMatrix, _ *jwt.AccountClaims) { m.target.scope.Template.Pub.Deny.Add(">") }, want: only("role")},
		"disallow bearer": {
			withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Limits.DisallowBearer = true }, want: only("bearer", "sentinel"),
		},
		"lower subs": {withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Limits.Subs = 1 }, want: everybody},
		"lower conn": {
			withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Limits.Conn = 0 }, want: byWay(closed, stays), reference: byWay(closed, unchecked),
		},
		"lower leaf": {
			withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Limits.LeafNodeConn = 0 }, want: byWay(stays, closed), reference: byWay(stays, unchecked),
		},
		"lower payload": {withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.Limits.Payload = 10 }, want: byWay(cutOff, cutOff)},
		"default permissions": {
			withdraw: func(_ *operatorMatrix, a *jwt.AccountClaims) { a.DefaultPermissions.Pub.Deny.Add("probe") },
			want:     byWay(denied, closed), reference: byWay(denied, unchecked),
		},
	} {
		deliveries := []string{"push"}
		if name == "revoke each" || name == "remove signing key" || name == "lower subs" {
			deliveries = append(deliveries, "push to memory", "reload")
		}
		for _, delivery := range deliveries {
			t.Run(name+"/"+delivery, func(t *testing.T) {
				besideReference(t, func(t *testing.T, s *testServer) {
					m, resolver := newOperatorMatrix(), memoryResolver
					if delivery == "push" {
						resolver = fullResolver
					}
					clients := m.start(s, resolver)
					c.withdraw(m, m.target.claims)
					if delivery == "reload" {
						s.reload(m.config(resolver))
					} else if response := m.push(s, m.signer.signs(m.target.claims)); !strings.Contains(response, "jwt updated") {
						t.Fatal(response)
					}
					for _, client := range clients {
						want := c.want(client)
						if s.weir == nil && c.reference != nil {
							want = c.reference(client)
						}
						if s.weir == nil && delivery == "reload" && strings.HasPrefix(client.kind, "callout") {
							want = unchecked // nats-server takes it for a client without a JWT then
						}
						client.expect(t, want)
					}
				})
			})
		}
	}
}

func TestEndOfAnAccountReachesEveryClient(t *testing.T) {
	gate.Only(t, "starts many servers")

	for name, c := range map[string]struct {
		resolver string
		end      func(m *operatorMatrix, s *testServer)
	}{
		"deleted":              {fullResolver, (*operatorMatrix).deleteTarget},
		"deleted from a cache": {`{ type: cache, dir: "@DIR@/jwt", timeout: "1ms" }`, (*operatorMatrix).deleteTarget},
		"expires": {fullResolver, func(m *operatorMatrix, s *testServer) {
			soak.Only(s.t, soak.Timing)
			m.target.claims.Expires = time.Now().Unix() + 2 // nats-server closes nobody for a JWT that arrives expired
			m.push(s, m.signer.signs(m.target.claims))
		}},
		"no longer preloaded": {memoryResolver, func(m *operatorMatrix, s *testServer) {
			m.target.claims.Name = "pushed"
			m.push(s, m.signer.signs(m.target.claims))
			s.reload(m.realm.config(memoryResolver, m.signer.signs(m.gate.claims)) + allPorts)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			besideReference(t, func(t *testing.T, s *testServer) {
				m := newOperatorMatrix()
				clients := m.start(s, c.resolver)
				c.end(m, s)
				for _, client := range clients {
					if strings.HasPrefix(name, "deleted") && client.way == auth.Standard {
						if told, _ := client.readUntil("the end"); !strings.Contains(told, "Account Authentication Expired") {
							t.Errorf("%s is told %q", client.kind, told)
						}
					}
					if s.weir != nil || name != "no longer preloaded" || !client.way.Leaf() { // a reload of nats-server passes over leaf nodes
						client.expect(t, closed)
					}
				}
			})
		})
	}
}

func (m *operatorMatrix) deleteTarget(s *testServer) {
	request := jwt.NewGenericClaims(m.signer.public)
	request.Data["accounts"] = []string{m.target.public}
	if response := m.request(s, "$SYS.REQ.CLAIMS.DELETE", m.signer.signs(request)); !strings.Contains(response, "deleted 1 accounts") {
		s.t.Fatal(response)
	}
}

// TestOperatorChangesReachEveryClient makes changes that nats-server does not reload.
func TestOperatorChangesReachEveryClient(t *testing.T) {
	for name, c := range map[string]struct {
		change func(m *operatorMatrix) (more string)
		want   func(connected) fate
	}{
		"strict": {func(m *operatorMatrix) string { m.claims.StrictSigningKeyUsage = true; return "" }, only("account key", "bearer", "sentinel")},
		"pinned": {func(*operatorMatrix) string { return "resolver_pinned_accounts: " + newAccount().public }, everybody},
		"another sentinel": {func(m *operatorMatrix) string {
			m.sentinel = newAccount().user(newAccount().key, bearer).JWT
			return ""
		}, only("sentinel")},
	} {
		t.Run(name, func(t *testing.T) {
			m, s := newOperatorMatrix(), newTestServer(t, true)
			clients := m.start(s, memoryResolver)
			more := c.change(m)
			s.reload(m.config(memoryResolver) + more)
			for _, client := range clients {
				client.expect(t, c.want(client))
			}
		})
	}
}

// TestReloadReachesEveryClient withdraws access in each way that the configuration has, from each kind of login on each port.
func TestReloadReachesEveryClient(t *testing.T) {
	gate.Only(t, "starts many servers")

	issuer, device := newKey(nkeys.CreateAccount), newKey(nkeys.CreateUser)
	hash := must(bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost))
	before := fmt.Sprintf(`
		accounts {
			AUTH { users: [ {user: service, password: s} ] }
			A {
				# of the account
				users: [ {user: plain, password: pw #}, {user: hashed, password: %q #}, {nkey: %s #}, {user: guest, password: g #} ]
			}
			B {}
		}
		no_auth_user: guest
		authorization { timeout: 30, auth_callout { issuer: %s, account: AUTH, auth_users: [service, plain, hashed, guest, %s] } }
	`, hash, device.public, issuer.public, device.public) + allPorts
	logins := map[string]login{
		"password": {User: "plain", Pass: "pw"}, "bcrypt": {User: "hashed", Pass: "pw"}, "nkey": {Nkey: device.public, signer: device},
		"no_auth_user": {}, "callout": {Token: "t"},
	}
	configured := func(then func(connected) fate) func(connected) fate {
		return func(c connected) fate {
			if c.kind == "callout" {
				return stays
			}
			return then(c)
		}
	}
	for name, c := range map[string]struct {
		edits []string
		want  func(connected) fate
	}{
		"nothing":         {[]string{"B {}", "C {}"}, only()},
		"other passwords": {[]string{"password: pw", "password: x", string(hash), "x"}, only("password", "bcrypt")},
		"users removed": {
			[]string{"{user: plain", "{user: p2", "{user: hashed", "{user: h2", "nkey: " + device.public, "user: n2"}, only("password", "bcrypt", "nkey"),
		},
		"account renamed":     {[]string{"A {", "Z {"}, everybody},
		"own permissions":     {[]string{" #}", ", permissions { publish { deny: probe } } }"}, configured(byWay(denied, closed))},
		"connection types":    {[]string{" #}", ", allowed_connection_types: [MQTT] }"}, configured(everybody)},
		"default permissions": {[]string{"# of the account", "default_permissions { publish { deny: probe } }"}, byWay(denied, closed)},
		"lower subs":          {[]string{"# of the account", "limits { max_subs: 1 }"}, everybody},
		"lower payload":       {[]string{"# of the account", "limits { max_payload: 10 }"}, byWay(cutOff, cutOff)},
		"lower connections":   {[]string{"# of the account", "limits { max_conn: 0, max_leafs: 0 }"}, everybody},
		"another issuer":      {[]string{issuer.public, newKey(nkeys.CreateAccount).public}, only("callout")},
	} {
		t.Run(name, func(t *testing.T) {
			besideReference(t, func(t *testing.T, s *testServer) {
				if s.weir == nil && name == "another issuer" {
					t.Skip("nats-server does not reload auth_callout")
				}
				s.start(strings.ReplaceAll(before, " #}", "}"))
				serveCallout(s.connect(nats.UserInfo("service", "s")), issuer, func(request *jwt.AuthorizationRequestClaims) string {
					if request.ConnectOptions.Token != "t" {
						return ""
					}
					user := jwt.NewUserClaims(request.UserNkey)
					user.Audience = "A"
					return issuer.signs(user)
				})
				clients := s.connectAll(logins)
				s.reload(strings.ReplaceAll(strings.NewReplacer(c.edits...).Replace(before), " #}", "}"))
				changesLogins := name == "other passwords" || name == "users removed" || name == "connection types"
				for _, client := range clients {
					want := c.want(client)
					if s.weir == nil && changesLogins && client.kind == "callout" {
						want = closed // nats-server makes the clients of a callout log in again
					}
					// A reload of nats-server passes over leaf nodes, and default_permissions over the clients of a callout.
					spared := client.way.Leaf() || name == "default permissions" && client.kind == "callout"
					if s.weir != nil || !spared {
						client.expect(t, want)
					}
				}
			})
		})
	}
}
