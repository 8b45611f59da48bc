package embedded

import (
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/spec/gate"
)

func TestDefaultPermissionsReachTheClientsOfACallout(t *testing.T) {
	issuer := newKey(nkeys.CreateAccount)
	s := newTestServer(t, true).start(allPorts + fmt.Sprintf(`accounts { AUTH { users: [{user: s, password: s}] }, FREE {} }
		authorization { timeout: 30, default_permissions { publish { deny: probe } }, auth_callout { issuer: %s, account: AUTH, auth_users: [s] } }`,
		issuer.public))
	serveCallout(s.connect(nats.UserInfo("s", "s")), issuer, func(request *jwt.AuthorizationRequestClaims) string {
		user := jwt.NewUserClaims(request.UserNkey)
		if user.Audience = request.ConnectOptions.Token; request.ConnectOptions.Username == "own" {
			user.Pub.Allow.Add("probe")
		}
		return issuer.signs(user)
	})
	logins := map[string]login{"defaults": {Token: "$G"}, "own permissions": {Token: "$G", User: "own"}, "other account": {Token: "FREE"}}
	for _, c := range s.connectAll(logins) {
		switch {
		case c.kind != "defaults":
			c.expect(t, stays)
		case !c.way.Leaf():
			c.expect(t, denied)
		case !strings.Contains(fmt.Sprint(c.info), "probe"):
			t.Errorf("the leaf node is not told of its permissions: %v", c.info)
		}
	}
}

func TestAccountLimitsThePayloadsOfTheLeafnodesBlock(t *testing.T) {
	for _, block := range []string{"user: edge, password: p, account: A", "users: [{user: edge, password: p, account: A}]", "account: A"} {
		s := newTestServer(t, true).start(`accounts { A { limits { max_payload: 10, max_subs: 1, max_conn: 0 } } }
			leafnodes { listen: "127.0.0.1:-1", compression: off, authorization { timeout: 30, ` + block + ` } }`)
		link := s.dial(auth.LeafNode, login{User: "edge", Pass: "p"})
		if complaint, open := link.exchange("LS+ a\r\nLS+ b\r\nLMSG a 1\r\nx\r\n"); complaint != "" || !open || link.info["max_payload"] != 10.0 {
			t.Errorf("%s: the link is told %q and a limit of %v, and is open: %t", block, complaint, link.info["max_payload"], open)
		}
		connected{link, block, auth.LeafNode}.expect(t, cutOff)
	}
}

func TestOnlyPermittedKeysOpenAPrivateExport(t *testing.T) {
	for _, strict := range []bool{false, true} {
		r, owner, other := newRealm(), newAccount(), newAccount()
		r.claims.StrictSigningKeyUsage = strict
		for subject, by := range map[jwt.Subject]key{"own": owner.key, "role": owner.role, "plain": owner.signer} {
			token := jwt.NewActivationClaims(other.public)
			token.ImportSubject, token.ImportType, token.IssuerAccount = subject, jwt.Stream, owner.public
			owner.claims.Exports.Add(&jwt.Export{Subject: subject, Type: jwt.Stream, TokenReq: true})
			other.claims.Imports.Add(&jwt.Import{Subject: subject, Type: jwt.Stream, Account: owner.public, Token: by.signs(token)})
		}
		s := newTestServer(t, true).start(r.config(fullResolver, r.signer.signs(owner.claims)))
		r.push(s, r.signer.signs(other.claims))

		reader, writer := s.connect(other.user(other.signer, nil).option()), s.connect(owner.user(owner.signer, nil).option())
		received := must(reader.SubscribeSync("*"))
		must(0, reader.FlushTimeout(patience))
		for _, subject := range []string{"role", "own", "plain"} {
			must(0, writer.Publish(subject, nil))
		}
		want := "own"
		if strict {
			want = "plain"
			s.await("key "+owner.public+" may not sign the activation token", 1)
		}
		if got := must(received.NextMsg(patience)).Subject; got != want {
			t.Errorf("strict %t: the first message is %q, want %q", strict, got, want)
		}
		s.await("key "+owner.role.public+" may not sign the activation token", 1)
	}
}

func TestOnlyPermittedKeysAnswerACallout(t *testing.T) {
	m := newOperatorMatrix()
	m.claims.StrictSigningKeyUsage, m.service = true, m.gate.user(m.gate.signer, nil)
	m.gate.claims.Authorization.AuthUsers.Add(m.service.signer.public)
	s := newTestServer(t, true).start(m.config(memoryResolver))
	for _, by := range []key{m.gate.key, m.gate.role, m.gate.signer} {
		service := s.connect(m.service.option())
		serving := must(service.Subscribe(auth.CalloutSubject, func(msg *nats.Msg) {
			request := must(jwt.DecodeAuthorizationRequestClaims(string(msg.Data)))
			response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
			response.Audience, response.Jwt = request.Server.ID, m.admit(request)
			must(0, msg.Respond([]byte(by.signs(response))))
		}))
		must(0, service.FlushTimeout(patience))
		permitted := by.public == m.gate.signer.public
		if got := s.admits(m.logins["callout with signing key"]); got != permitted {
			t.Fatalf("the answer of %s admits the client: %t", by.public, got)
		}
		if !permitted {
			s.await("key "+by.public+" may not sign the response of the callout service", 1)
		}
		must(0, serving.Unsubscribe())
		must(0, service.FlushTimeout(patience))
	}
}

func TestStrictOperatorCannotListItsOwnKey(t *testing.T) {
	r, a := newRealm(), newAccount()
	r.claims.StrictSigningKeyUsage = true
	r.claims.SigningKeys.Add(r.operator.public)
	s := newTestServer(t, true).start(r.config(fullResolver))
	if response := r.push(s, r.operator.signs(a.claims)); !strings.Contains(response, "by key "+r.operator.public) || s.admits(a.user(a.signer, nil)) {
		t.Errorf("the operator's own key has signed an account: %s", response)
	}
}

func TestKeyLastsAsLongAsItsLastOperator(t *testing.T) {
	for ends, want := range map[[2]int64]int64{{5, 9}: 9, {9, 5}: 9, {0, 5}: 0, {5, 0}: 0} {
		trust := &auth.TrustConfig{Expires: map[string]int64{}}
		for _, end := range ends {
			o := jwt.NewOperatorClaims("key")
			o.Expires = end
			trustOperator(trust, o)
		}
		if got := trust.Expires["key"]; got != want {
			t.Errorf("%v: the key expires at %d, want %d", ends, got, want)
		}
	}
}

func TestExpiredOperatorKeepsItsConnectedClients(t *testing.T) {
	m, s := newOperatorMatrix(), newTestServer(t, true)
	m.claims.Expires = time.Now().Add(time.Hour).Unix()
	clients, admin := m.start(s, fullResolver), s.connect(m.admin.option())

	// A server does not load an operator that has expired, so the end is moved instead of waiting for it.
	p := s.weir
	expired, trust := *p.current.Load(), *p.trust
	trust.Expires = maps.Clone(trust.Expires)
	trust.Expires[m.signer.public] -= 2 * 3600
	expired.trust = &trust
	expired.setAccounts(expired.accounts)
	if !admissionDiffers(p.current.Load(), &expired) {
		t.Error("a reload would ignore a file of the operator that differs only in its expiry")
	}
	p.current.Store(&expired)
	p.host.Reload(must(p.change(&expired, true)))

	m.target.claims.Name = "renamed"
	must(admin.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(m.signer.signs(m.target.claims)), patience))
	for _, c := range clients {
		c.expect(t, stays)
	}
	for kind, l := range m.logins {
		if s.admits(l) {
			t.Errorf("%s is admitted after the expiry", kind)
		}
	}
	s.await("key "+m.signer.public+" has signed account", 1)

	must(0, p.reload())
	if !s.admits(m.logins["signing key"]) {
		t.Error("a reload with a later expiry does not admit users again")
	}
}

// TestPresentedJWTCanBeWithdrawn changes the account of the service, while its clients are in another account.
func TestPresentedJWTCanBeWithdrawn(t *testing.T) {
	gate.Only(t, "starts many servers")

	for name, c := range map[string]struct {
		withdraw func(gate *account, user string)
		want     func(connected) fate
	}{
		"nothing":            {func(a *account, _ string) { a.claims.Name = "renamed" }, only()},
		"revoke another":     {func(a *account, _ string) { a.claims.Revoke(newKey(nkeys.CreateUser).public) }, only()},
		"revoke the past":    {func(a *account, user string) { a.claims.RevokeAt(user, time.Unix(1, 0)) }, only()},
		"revoke":             {func(a *account, user string) { a.claims.Revoke(user) }, only("callout")},
		"revoke all":         {func(a *account, _ string) { a.claims.Revoke(jwt.All) }, only("callout")},
		"remove signing key": {func(a *account, _ string) { a.claims.SigningKeys.Remove(a.signer.public) }, only("callout")},
	} {
		t.Run(name, func(t *testing.T) {
			m, s := newOperatorMatrix(), newTestServer(t, true)
			clients := m.start(s, fullResolver)
			c.withdraw(m.gate, must(jwt.DecodeUserClaims(m.logins["callout with role"].JWT)).Subject)
			m.push(s, m.signer.signs(m.gate.claims))
			for _, client := range clients {
				client.expect(t, c.want(client))
			}
		})
	}
}

func TestNewServerAsksItsClusterForTheSystemAccount(t *testing.T) {
	gate.Only(t, "waits for lookups that nobody answers")

	r, system := newRealm(), newAccount()
	r.claims.SystemAccount = system.public
	admin, fired := system.user(system.key, nil), system.user(system.key, nil)
	system.claims.Revoke(fired.signer.public)
	r.systemJWT = r.signer.signs(system.claims)
	preloading := r.config(`{ type: full, dir: "@DIR@/jwt", timeout: "250ms" }`)
	empty, _, _ := strings.Cut(preloading, "resolver_preload")
	inCluster := func(text string, routes ...net.Addr) string {
		var urls []string
		for _, address := range routes {
			urls = append(urls, fmt.Sprintf(`"nats://%s"`, address))
		}
		return text + fmt.Sprintf(`cluster { name: C, listen: "127.0.0.1:-1", routes: [%s] }`, strings.Join(urls, ", "))
	}
	poll := func(what string, happened func() bool) {
		t.Helper()
		for end := time.Now().Add(patience); !happened(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("waited in vain for " + what)
			}
		}
	}

	// Neither of two new servers believes the other while a third one, which may have the JWT, is silent.
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	seed := newTestServer(t, true).start(inCluster(empty))
	second := newTestServer(t, true).start(inCluster(empty, seed.weir.host.ClusterAddr(), silent.Addr()))
	poll("the route", func() bool { return len(seed.weir.host.Routes()) == 1 && len(second.weir.host.Routes()) == 1 })
	if second.admits(fired) || seed.admits(fired) {
		t.Fatal("a user of the system account is admitted before all servers have answered")
	}

	second.reload(inCluster(empty, seed.weir.host.ClusterAddr()))
	poll("the first login to a new cluster", func() bool { return seed.admits(admin) })
	if seed.reload(inCluster(empty)); !seed.admits(admin) {
		t.Error("a reload forgets the answers")
	}

	old := newTestServer(t, true).start(inCluster(preloading))
	joining := newTestServer(t, true).start(inCluster(empty, old.weir.host.ClusterAddr()))
	poll("the JWT of the other server", func() bool {
		if joining.admits(fired) {
			t.Fatal("a revoked user is admitted")
		}
		return joining.admits(admin)
	})
}
