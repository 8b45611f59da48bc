package embedded

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
)

func (s *testServer) get(path string) string {
	response := must(http.Get(s.http + path))
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

// accountServer serves JWTs by the keys of their accounts, and returns the resolver for it.
func accountServer(t *testing.T, accounts ...string) (resolver string, served *sync.Map) {
	served = &sync.Map{}
	served.Store("/", "")
	for _, text := range accounts {
		served.Store(must(jwt.DecodeAccountClaims(text)).Subject, text)
	}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text, found := served.Load(path.Base(r.URL.Path)); found {
			fmt.Fprint(w, text)
			return
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(site.Close)
	return "URL(" + site.URL + "/)", served
}

func TestClaimsDecideTheLogin(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a, unpinned := newRealm(), newAccount(), newAccount()
		r.claims.StrictSigningKeyUsage = true
		a.scope.Template.Pub.Allow.Add("{{tag(pub)}}", "{{tag(x)}}.{{tag(x)}}")
		s.start(r.config(memoryResolver, r.signer.signs(a.claims), r.signer.signs(unpinned.claims)) + "resolver_pinned_accounts: " + a.public)
		during := func(start, end string) login {
			return a.user(a.signer, func(u *jwt.UserClaims) { u.Times = []jwt.TimeRange{{Start: start, End: end}} })
		}
		admin := s.connect(r.admin.option())
		refusals := must(admin.SubscribeSync("$SYS.SERVER.*.CLIENT.AUTH.ERR"))
		must(0, admin.FlushTimeout(patience))
		for name, c := range map[string]struct {
			login
			want bool
		}{
			"signing key":        {a.user(a.signer, nil), true},
			"key of the account": {a.user(a.key, nil), false},
			"not pinned":         {unpinned.user(unpinned.signer, nil), false},
			"system account":     {r.admin, true},
			"equal ends":         {during("08:00:00", "08:00:00"), false},
		} {
			if got := s.admits(c.login); got != c.want {
				t.Errorf("%s: admitted: %t", name, got)
			} else if !got {
				must(refusals.NextMsg(patience)) // it is counted by then
			}
		}
		if varz := s.get("/varz"); !strings.Contains(varz, `"pinned_account_fails": 1,`) {
			t.Errorf("/varz shows %s", varz)
		}
		tagged := s.dial(auth.Standard, a.user(a.role, func(u *jwt.UserClaims) { u.Tags.Add("pub:orders.>", "x:a", "x:b") }))
		for subject, want := range map[string]bool{"orders.new.1": true, "other": false, "a.a": true, "b.b": true, "a.b": false} {
			if complaint, _ := tagged.exchange("PUB " + subject + " 0\r\n\r\n"); (complaint == "") != want {
				t.Errorf("%s: %q", subject, complaint)
			}
		}
	})
}

func TestNewerOfPreloadedAndPushedAccountCounts(t *testing.T) {
	for _, c := range []struct {
		name      string
		preloaded time.Duration // after the push
		restart   bool
	}{{"newer, restart", time.Minute, true}, {"newer, reload", time.Minute, false}, {"same second", 0, true}, {"older", -time.Minute, true}} {
		t.Run(c.name, func(t *testing.T) {
			run := besideReference
			if c.preloaded == 0 { // between JWTs of the same second, nats-server chooses by their content
				run = func(t *testing.T, test func(*testing.T, *testServer)) { test(t, newTestServer(t, true)) }
			}
			run(t, func(t *testing.T, s *testServer) {
				r, a, at := newRealm(), newAccount(), time.Now().Add(-time.Hour)
				fired := a.user(a.key, nil)
				s.start(r.config(fullResolver))
				r.push(s, issuedAt(a.claims, r.signer, at))
				a.claims.Revoke(fired.signer.public)
				next := r.config(fullResolver, issuedAt(a.claims, r.signer, at.Truncate(time.Second).Add(c.preloaded)))
				if c.restart {
					s.stop()
					s.start(next)
				} else {
					s.reload(next)
				}
				if got := s.admits(fired); got != (c.preloaded < 0) {
					t.Errorf("the user is admitted: %t", got)
				}
				s.stop()
				if got := s.start(r.config(fullResolver)).admits(fired); got != (c.preloaded < 0) {
					t.Errorf("without the preloaded JWT, the user is admitted: %t", got)
				}
			})
		})
	}
}

func TestResolversRefuseWhatTheyCannotTake(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a := newRealm(), newAccount()
		s.start(r.config(memoryResolver))
		if response := r.push(s, r.signer.signs(a.claims)); !strings.Contains(response, "jwt update skipped") || s.admits(a.user(a.key, nil)) {
			t.Errorf("an account that is not preloaded: %s", response)
		}
		s.stop()
		s.start(r.config(fullResolver))
		for _, to := range [][]jwt.WeightedMapping{{{Subject: "b.$2"}}, {{Subject: "b.{{what(1)}}"}}, {{Subject: "b", Weight: 5}, {Subject: "b", Weight: 5}}} {
			a.claims.Mappings = jwt.Mapping{"a.*": to}
			if response := r.push(s, r.signer.signs(a.claims)); !strings.Contains(response, "jwt validation failed") || s.admits(a.user(a.key, nil)) {
				t.Errorf("a mapping to %v: %s", to, response)
			}
		}
	})
}

// TestPushesKeepTheirOrder does not wait for the response to one push before the next.
func TestPushesKeepTheirOrder(t *testing.T) {
	r, a, s := newRealm(), newAccount(), newTestServer(t, true)
	admin := s.start(r.config(memoryResolver, r.signer.signs(a.claims))).connect(r.admin.option())
	responses := must(admin.SubscribeSync(nats.NewInbox()))
	const pushes = 30
	for i := range pushes {
		a.claims.Name = fmt.Sprint(i + 1)
		must(0, admin.PublishRequest("$SYS.REQ.ACCOUNT."+a.public+".CLAIMS.UPDATE", responses.Subject, []byte(r.signer.signs(a.claims))))
	}
	for range pushes {
		must(responses.NextMsg(patience))
	}
	if name := s.weir.current.Load().accounts.Get(a.public).Claims.Name; name != fmt.Sprint(pushes) {
		t.Errorf("push %s of %d is in effect", name, pushes)
	}
}

// TestPushVerifiesOnlyItsAccount relies on decoded accounts being shared: one that is the same object has not been verified again, and
// neither have its clients.
func TestPushVerifiesOnlyItsAccount(t *testing.T) {
	r, stored, s := newRealm(), newAccount(), newTestServer(t, true)
	r.push(s.start(r.config(fullResolver)), r.signer.signs(stored.claims))
	before := s.weir.current.Load().accounts
	r.push(s, r.signer.signs(newAccount().claims))
	s.reload(r.config(fullResolver))
	for key, a := range before.All() {
		if s.weir.current.Load().accounts.Get(key) != a {
			t.Errorf("account %s was decoded again", key)
		}
	}
}

func TestAccountThatTheWebServerDropsIsGoneAfterARestart(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a := newRealm(), newAccount()
		resolver, served := accountServer(t, r.systemJWT, r.signer.signs(a.claims))
		text := r.config(resolver) + `jetstream { store_dir: "@DIR@" }`
		if !s.start(text).admits(a.user(a.key, nil)) {
			t.Fatal("the user is refused from the start")
		}
		served.Delete(a.public)
		s.stop()
		if s.start(text).admits(a.user(a.key, nil)) {
			t.Error("the user is still admitted")
		}
	})
}

func TestCalloutOfAnOperator(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, gate, target := newRealm(), newAccount(), newAccount()
		service := gate.user(gate.key, nil)
		sentinel := gate.user(gate.key, func(u *jwt.UserClaims) { u.BearerToken, u.Name, u.Tags = true, "entrance", jwt.TagList{"t"} })
		gate.claims.Authorization.AuthUsers.Add(service.signer.public)
		gate.claims.Authorization.AllowedAccounts.Add(target.public)
		resolver, _ := accountServer(t, r.systemJWT, r.signer.signs(gate.claims), r.signer.signs(target.claims))
		s.start(r.config(resolver) + fmt.Sprintf("default_sentinel: %q\nresolver_pinned_accounts: %s", sentinel.JWT, gate.public))
		requests := make(chan *jwt.AuthorizationRequestClaims, 8)
		serveCallout(s.connect(service.option()), gate.key, func(request *jwt.AuthorizationRequestClaims) string {
			requests <- request
			return target.issue(request.UserNkey, target.key, func(u *jwt.UserClaims) { u.Limits = jwt.Limits{} })
		})
		for _, l := range []login{{Token: "t"}, {Token: "t", JWT: "eyJhbGciOiJub25lIn0.e30.x"}} {
			c := s.dial(auth.Standard, l)
			if c == nil || len(requests) != 1 {
				t.Fatalf("%+v: admitted %t after %d requests", l, c != nil, len(requests))
			}
			complaint, open := c.exchange("SUB a 1\r\nPUB b 1\r\nx\r\n")
			unlimited := complaint == "" && open
			// For nats-server, a limit that the service leaves out allows nothing.
			if unlimited != (s.weir != nil) {
				t.Errorf("a user without limits is told %q, and stays connected: %t", complaint, open)
			}
			request := <-requests
			client := request.ClientInformation
			if request.ConnectOptions.JWT != sentinel.JWT || client.User != sentinel.signer.public || client.NameTag != "entrance" || len(client.Tags) != 1 {
				t.Errorf("the service is told %+v, %+v", client, request.ConnectOptions)
			}
		}
	})
}

func TestCalloutIsToldWhoTheClientClaimsToBe(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		ca, issuer, device := newAuthority(t), newKey(nkeys.CreateAccount), newKey(nkeys.CreateUser)
		s.start(fmt.Sprintf(`tls { %s, verify: true }
			authorization { timeout: 30, users: [ {user: s, password: s}, {nkey: %s} ], auth_callout { issuer: %s, auth_users: [s, absent] } }`,
			ca.issue("server").options, newKey(nkeys.CreateUser).public, issuer.public))
		own := nats.Secure(ca.issue("client").settings)
		var last atomic.Pointer[jwt.AuthorizationRequestClaims]
		serveCallout(s.connect(own, nats.UserInfo("s", "s")), issuer, func(request *jwt.AuthorizationRequestClaims) string {
			last.Store(request)
			user := jwt.NewUserClaims(request.UserNkey)
			user.Audience = "$SYS"
			if s.weir != nil {
				user.Limits = jwt.Limits{} // nats-server would let such a user publish no payload
			}
			return issuer.signs(user)
		})
		for want, option := range map[string]nats.Option{
			"joe": nats.UserInfo("joe", "p"), "[REDACTED]": nats.Token("t"), device.public: nats.Nkey(device.public, device.Sign),
		} {
			must(0, s.connect(own, option).Publish("a", []byte("x")))
			request := last.Load()
			if tls := request.TLS; request.ClientInformation.User != want || tls == nil || tls.Version != "1.3" || tls.Cipher == "" ||
				len(tls.VerifiedChains) != 1 || len(tls.VerifiedChains[0]) != 2 || !strings.HasPrefix(tls.VerifiedChains[0][0], "-----BEGIN CERTIFICATE") {
				t.Errorf("%s: the service is told %+v, %+v", want, request.ClientInformation, tls)
			}
		}
		if _, err := nats.Connect(s.addresses[auth.Standard], own, nats.UserInfo("s", "guess"), nats.Timeout(patience)); err == nil {
			t.Error("the service admits a client under its own name")
		}
	})
}

func TestMonitoringNamesAccountsAsTheirJWTs(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a := newRealm(), newAccount()
		a.claims.Name, a.claims.Limits.DiskStorage = "billing", -1
		s.start(r.config(memoryResolver, r.signer.signs(a.claims)) + `jetstream { store_dir: "@DIR@" }`)
		must(must(s.connect(a.user(a.key, nil).option()).JetStream(nats.MaxWait(patience))).AddStream(&nats.StreamConfig{Name: "S"}))
		var jsz struct {
			Accounts []struct{ Name, ID string } `json:"account_details"`
		}
		must(0, json.Unmarshal([]byte(s.get("/jsz?accounts=1")), &jsz))
		if len(jsz.Accounts) != 1 || jsz.Accounts[0].Name != "billing" || jsz.Accounts[0].ID != a.public {
			t.Errorf("/jsz shows %+v", jsz.Accounts)
		}
		if shown := s.get("/accstatz"); !strings.Contains(shown, `"name": "billing"`) {
			t.Errorf("/accstatz shows %s", shown)
		}
		if labels := `account="billing",account_id="` + a.public + `",account_name="billing"`; s.weir != nil && !strings.Contains(s.get("/metrics"), labels) {
			t.Errorf("no metric has the labels %s", labels)
		}
	})
}

func TestPreloadedAccountOfAnotherOperatorHarmsOnlyItself(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a, foreign := newRealm(), newAccount(), newAccount()
		s.start(r.config(memoryResolver, r.signer.signs(a.claims), newKey(nkeys.CreateOperator).signs(foreign.claims)))
		if !s.admits(a.user(a.key, nil)) || s.admits(foreign.user(foreign.key, nil)) {
			t.Error("the signer does not decide")
		}
		if s.weir != nil {
			s.await(foreign.public+" is not signed by a trusted operator", 1)
		}
	})
}

func TestStreamWhoseTierIsWithdrawnTakesNoMessages(t *testing.T) {
	r, a, s := newRealm(), newAccount(), newTestServer(t, true)
	unlimited := jwt.JetStreamLimits{DiskStorage: -1, Streams: -1}
	a.claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": unlimited}
	s.start(r.config(memoryResolver, r.signer.signs(a.claims)) + `jetstream { store_dir: "@DIR@" }`)
	js := must(s.connect(a.user(a.key, nil).option()).JetStream(nats.MaxWait(patience)))
	must(js.AddStream(&nats.StreamConfig{Name: "S"}))

	a.claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R3": unlimited}
	r.push(s, r.signer.signs(a.claims))
	var refusal *nats.APIError
	if _, err := js.Publish("S", nil); !errors.As(err, &refusal) || refusal.ErrorCode != 10120 {
		t.Errorf("a publish is answered %v", err)
	}
}

func TestFailingAccountServerIsReportedAtTheStart(t *testing.T) {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer site.Close()
	r := newRealm()
	r.claims.SystemAccount = ""
	newTestServer(t, true).start(r.config("URL("+site.URL+"/)")).await("it answers 502", 1)
}

func TestMonitoringShowsTheJWTsOfOperatorsAndUsers(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a := newRealm(), newAccount()
		s.start(r.config(memoryResolver, r.signer.signs(a.claims)))
		var varz struct {
			JWTs   []string             `json:"trusted_operators_jwt"`
			Claims []jwt.OperatorClaims `json:"trusted_operators_claim"`
		}
		must(0, json.Unmarshal([]byte(s.get("/varz")), &varz))
		if len(varz.JWTs) != 1 || len(varz.Claims) != 1 || must(jwt.DecodeOperatorClaims(varz.JWTs[0])).Subject != r.operator.public ||
			varz.Claims[0].Subject != r.operator.public {
			t.Errorf("/varz shows %+v", varz)
		}

		admin := s.connect(r.admin.option())
		events := must(admin.SubscribeSync("$SYS.ACCOUNT." + a.public + ".CONNECT"))
		must(0, admin.FlushTimeout(patience))
		for i, l := range []login{a.user(a.key, nil), a.user(a.key, bearer)} {
			s.dial(auth.Standard, l)
			secret := i == 1
			if strings.Contains(s.get("/connz?auth=1"), l.JWT) == secret {
				t.Errorf("/connz shows a JWT: %t, which is a bearer token: %t", secret, secret)
			}
			// nats-server publishes bearer tokens too.
			if event := must(events.NextMsg(patience)).Data; strings.Contains(string(event), l.JWT) != (!secret || s.weir == nil) {
				t.Errorf("the event of a bearer (%t) is %s", secret, event)
			}
		}
	})
}

func TestAccountsImportTheirOwnFiguresWithoutAnExport(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a := newRealm(), newAccount()
		for local, remote := range map[string]string{"connz": a.public + ".CONNZ", "statz": a.public + ".STATZ", "others": r.system.public + ".CONNZ"} {
			a.claims.Imports.Add(&jwt.Import{
				Type: jwt.Service, Account: r.system.public, Subject: jwt.Subject("$SYS.REQ.ACCOUNT." + remote), LocalSubject: jwt.RenamingSubject(local),
			})
		}
		s.start(r.config(memoryResolver, r.signer.signs(a.claims)))
		s.connect(r.admin.option(), nats.Name("of the system"))
		nc := s.connect(a.user(a.key, nil).option(), nats.Name("of the tenant"))

		if connz := string(must(nc.Request("connz", nil, patience)).Data); !strings.Contains(connz, "of the tenant") || strings.Contains(connz, "of the system") {
			t.Errorf("its connections are %s", connz)
		}
		if statz := string(must(nc.Request("statz", nil, patience)).Data); !strings.Contains(statz, a.public) || strings.Contains(statz, r.system.public) {
			t.Errorf("its statistics are %s", statz)
		}
		if _, err := nc.Request("others", nil, patience); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("it asks about another account: %v", err)
		}
	})
}

func TestAccountImportsItsOwnServiceToMeasureIt(t *testing.T) {
	r, a := newRealm(), newAccount()
	a.claims.Exports.Add(&jwt.Export{Type: jwt.Service, Subject: "echo", Latency: &jwt.ServiceLatency{Sampling: 100, Results: "took"}})
	a.claims.Imports.Add(&jwt.Import{Type: jwt.Service, Account: a.public, Subject: "echo"})
	const listed = `accounts { A { users: [ {user: u, password: p} ]
		exports: [ {service: echo, latency: took} ], imports: [ {service: {account: A, subject: echo}} ] } }`

	for text, user := range map[string]nats.Option{
		listed: nats.UserInfo("u", "p"), r.config(memoryResolver, r.signer.signs(a.claims)): a.user(a.key, nil).option(),
	} {
		besideReference(t, func(t *testing.T, s *testServer) {
			nc := s.start(text).connect(user)
			requests, measured := must(nc.SubscribeSync("echo")), must(nc.SubscribeSync("took"))
			must(0, nc.PublishRequest("echo", "answer", nil))
			must(0, nc.FlushTimeout(patience))
			if n, _, _ := requests.Pending(); n != 2 {
				t.Fatalf("the request arrives %d times, not once directly and once through the import", n)
			}
			must(nc.SubscribeSync("answer"))
			for range 2 {
				must(0, must(requests.NextMsg(patience)).Respond(nil))
			}
			if event := must(measured.NextMsg(patience)).Data; !strings.Contains(string(event), `"status":200`) {
				t.Errorf("the measurement is %s", event)
			}
		})
	}
}

func TestUserWhomTheCalloutDoesNotNameKeepsItsLoginName(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		issuer := newKey(nkeys.CreateAccount)
		s.start(fmt.Sprintf(`cluster { name: alone }
			authorization { timeout: 30, users: [ {user: s, password: s} ], auth_callout { issuer: %s, auth_users: [s] } }`, issuer.public))
		serveCallout(s.connect(nats.UserInfo("s", "s")), issuer, func(request *jwt.AuthorizationRequestClaims) string {
			if request.Server.Cluster != "alone" {
				t.Errorf("the service is told %+v", request.Server)
			}
			user := jwt.NewUserClaims(request.UserNkey)
			user.Audience, user.Name = auth.GlobalAccount, request.ClientInformation.Name
			return issuer.signs(user)
		})

		const requests, replies = `"$SYS.REQ.USER.AUTH"`, `"$SYS._INBOX.\u003e"`
		permissions := `"subscribe":{}`
		if s.weir == nil { // only nats-server hides the callout from the other clients in the service's account
			permissions = `"subscribe":{"deny":[` + requests + "," + replies + `]}`
		}
		for want, options := range map[string][]nats.Option{
			"joe": {nats.UserInfo("joe", "p")}, "[REDACTED]": {nats.Token("t")}, "renamed": {nats.UserInfo("ann", "p"), nats.Name("renamed")},
		} {
			info := string(must(s.connect(options...).Request("$SYS.REQ.USER.INFO", nil, patience)).Data)
			// nats-server lists the denied subjects in either order.
			info = strings.ReplaceAll(info, replies+","+requests, requests+","+replies)
			if !strings.Contains(info, `"user":"`+want+`"`) || !strings.Contains(info, permissions) {
				t.Errorf("%s is told %s", want, info)
			}
			if connz := s.get("/connz?auth=1"); !strings.Contains(connz, `"authorized_user": "`+want+`"`) {
				t.Errorf("%s is missing in %s", want, connz)
			}
		}
	})
}

func TestServiceIsNotToldANameThatNobodyHasVerified(t *testing.T) {
	s, issuer := newTestServer(t, true), newKey(nkeys.CreateAccount)
	s.start(fmt.Sprintf(`accounts {
			A { users: [ {user: s, password: s} ], exports: [ {service: who} ] }
			B { imports: [ {service: {account: A, subject: who}, share: true} ] }
		}
		authorization { timeout: 30, auth_callout { issuer: %s, account: A, auth_users: [s] } }`, issuer.public))
	service := s.connect(nats.UserInfo("s", "s"))
	requests, key := must(service.SubscribeSync("who")), make(chan string, 1)
	serveCallout(service, issuer, func(request *jwt.AuthorizationRequestClaims) string {
		key <- request.UserNkey
		user := jwt.NewUserClaims(request.UserNkey)
		user.Audience = "B"
		return issuer.signs(user)
	})

	must(0, s.connect(nats.UserInfo("admin", "")).Publish("who", nil))
	if info := must(requests.NextMsg(patience)).Header.Get("Nats-Request-Info"); !strings.Contains(info, `"user":"`+<-key+`"`) {
		t.Errorf("the service is told %s", info)
	}
}
