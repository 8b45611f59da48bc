//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/spec/soak"
)

// guard is an auth callout service. It admits clients with the password "open" to the account that they name.
type guard struct {
	t       *testing.T
	account identity
	curve   nkeys.KeyPair                       // nil: nothing is encrypted
	place   func(user *jwt.UserClaims) identity // returns the signer of the user JWT
}

func (g *guard) serve(nc *nats.Conn) {
	g.t.Helper()
	if _, err := nc.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		if err := m.Respond(g.answer(m)); err != nil {
			g.t.Error(err)
		}
	}); err != nil {
		g.t.Fatal(err)
	}
	if err := nc.FlushTimeout(patience); err != nil {
		g.t.Fatal(err)
	}
}

func (g *guard) answer(m *nats.Msg) []byte {
	body, from := m.Data, m.Header.Get("Nats-Server-Xkey")
	if g.curve != nil {
		var err error
		if body, err = g.curve.Open(body, from); err != nil {
			g.t.Error(err)
		}
	}
	request, err := jwt.DecodeAuthorizationRequestClaims(string(body))
	if err != nil {
		g.t.Errorf("request %q: %v", body, err)
		return nil
	}
	response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
	response.Audience = request.Server.ID
	if request.ConnectOptions.Password == "open" {
		user := jwt.NewUserClaims(request.UserNkey)
		user.Name = request.ConnectOptions.Username
		user.Sub.Deny.Add("secret.>")
		response.Jwt = g.place(user).signs(g.t, user)
	} else {
		response.Error = "not today"
	}
	text := []byte(g.account.signs(g.t, response))
	if g.curve != nil {
		if text, err = g.curve.Seal(text, from); err != nil {
			g.t.Error(err)
		}
	}
	return text
}

// enters connects with the options and checks that the client's user info contains want; "" expects an authorization error.
func (s *server) enters(want string, options ...nats.Option) {
	s.t.Helper()
	nc, err := nats.Connect(s.url, append(options, nats.NoReconnect(), nats.Timeout(patience))...)
	if err != nil {
		if want != "" || !errors.Is(err, nats.ErrAuthorization) {
			s.t.Errorf("got %v, want %q", err, want)
		}
		return
	}
	defer nc.Close()
	answer, err := nc.Request("$SYS.REQ.USER.INFO", nil, patience)
	if err != nil || want == "" || !strings.Contains(string(answer.Data), want) {
		s.t.Errorf("got %v, %v; want %q", answer, err, want)
	}
}

func TestCalloutServiceAssignsIdentities(t *testing.T) {
	soak.Only(t, soak.Timing)
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprintf("encrypted=%t", encrypted), func(t *testing.T) {
			g := &guard{t: t, account: newIdentity(t, nkeys.CreateAccount)}
			g.place = func(user *jwt.UserClaims) identity {
				user.Audience = user.Name
				return g.account
			}
			key := ""
			if encrypted {
				var err error
				if g.curve, err = nkeys.CreateCurveKeys(nkeys.AlgX25519); err != nil {
					t.Fatal(err)
				}
				public, err := g.curve.PublicKey()
				if err != nil {
					t.Fatal(err)
				}
				key = "xkey: " + public
			}
			file := filepath.Join(t.TempDir(), "a.conf")
			write := func(more string) {
				text := fmt.Sprintf("accounts: { AUTH: { users: [{user: auth, password: pw}] }, APP: {}, SYS: {} }\nsystem_account: SYS\n"+
					"authorization: { timeout: 1, auth_callout: { issuer: %s, account: AUTH, auth_users: [auth], %s } }\n%s", g.account.public, key, more)
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write("")
			s := startServer(t, t.TempDir(), "-c", file)
			s.enters("", nats.UserInfo("APP", "open")) // the service is not running yet
			service := s.connect(nats.UserInfo("auth", "pw"))
			g.serve(service)
			s.enters(`"account":"APP"`, nats.UserInfo("APP", "open"))
			rejections := must(service.SubscribeSync("$SYS.ACCOUNT.CLIENT.AUTH.ERR"))(t)
			noError(t, service.FlushTimeout(patience))
			s.enters("", nats.UserInfo("NOPE", "open"))
			for !strings.Contains(string(must(rejections.NextMsg(patience))(t).Data), "there is no account") {
				// The event of the first client may come late.
			}
			s.enters("", nats.UserInfo("APP", "shut"))
			s.enters("", nats.UserInfo("auth", "wrong"))
			s.enters("")
			s.await("the service refuses the client: not today")
			failed := make(chan error, 8)
			client := s.connect(nats.UserInfo("APP", "open"), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { failed <- err }))
			if _, err := client.SubscribeSync("secret.a"); err != nil {
				t.Fatal(err)
			}
			select {
			case err := <-failed:
				if !errors.Is(err, nats.ErrPermissionViolation) {
					t.Error(err)
				}
			case <-time.After(patience):
				t.Error("what the service denies is permitted")
			}
			// Reloading the users does not repeat the callout for connected clients.
			service.Close()
			write("max_connections: 99\n")
			s.reload(file, strings.Replace(content(t, file), "password: pw", "password: other", 1), "Reloaded: accounts")
			if err := client.FlushTimeout(patience); err != nil {
				t.Errorf("the client is closed by a reload: %v", err)
			}
		})
	}
}

func content(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestServiceOfOperatorsPlacesClients has an account whose callout service authenticates its users and may place them in another account.
// Clients without a JWT become the default sentinel, which has no permissions of its own.
func TestServiceOfOperatorsPlacesClients(t *testing.T) {
	operator, callout, app, system := newIdentity(t, nkeys.CreateOperator), newIdentity(t, nkeys.CreateAccount), newIdentity(t, nkeys.CreateAccount),
		newIdentity(t, nkeys.CreateAccount)
	service, _, serviceClaims := callout.user(t, nobody)
	_, sentinel, _ := callout.user(t, func(u *jwt.UserClaims) {
		u.BearerToken = true
		u.Pub.Deny.Add(">")
		u.Sub.Deny.Add(">")
	})
	external := jwt.NewAccountClaims(callout.public)
	external.Authorization.AuthUsers.Add(serviceClaims.Subject)
	external.Authorization.AllowedAccounts.Add(app.public)
	preload := fmt.Sprintf("%s: %s\n%s: %s\n%s: %s\n", callout.public, operator.signs(t, external), app.public,
		operator.signs(t, jwt.NewAccountClaims(app.public)), system.public, operator.signs(t, jwt.NewAccountClaims(system.public)))
	file := filepath.Join(t.TempDir(), "a.conf")
	text := fmt.Sprintf("trusted_keys: %s\nsystem_account: %s\nresolver: MEMORY\nresolver_preload: {\n%s}\ndefault_sentinel: %q\nauthorization: { timeout: 120 }\n",
		operator.public, system.public, preload, sentinel)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, t.TempDir(), "-c", file)
	places := map[string]identity{"app": app, "callout": callout, "system": system}
	g := &guard{t: t, account: callout, place: func(user *jwt.UserClaims) identity { return places[user.Name] }}
	g.serve(s.connect(service))
	s.enters("", nats.UserInfo("app", "shut"))
	s.enters(`"account":"`+app.public+`"`, nats.UserInfo("app", "open"))
	s.enters(`"account":"`+callout.public+`"`, nats.UserInfo("callout", "open"))
	s.enters("", nats.UserInfo("system", "open")) // the service may not place clients there
}
