package embedded

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/model/header"
	"weir/node/auth"
)

// serveSealedCallout is serveCallout for a service with an xkey, which may listen on any subject.
func serveSealedCallout(nc *nats.Conn, subject string, signer, curve key, admit func(user string) string) {
	must(nc.Subscribe(subject, func(m *nats.Msg) {
		server := m.Header.Get(header.ServerXKey)
		request := must(jwt.DecodeAuthorizationRequestClaims(string(must(curve.Open(m.Data, server)))))
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Jwt = request.Server.ID, admit(request.UserNkey)
		must(0, m.Respond(must(curve.Seal([]byte(signer.signs(response)), server))))
	}))
	must(0, nc.FlushTimeout(patience))
}

func TestImportedCalloutServesWithAKey(t *testing.T) {
	s, issuer, curve := newTestServer(t, true), newKey(nkeys.CreateAccount), newKeyOf(nkeys.PrefixByteCurve, nkeys.AlgX25519)
	config := func(key string) string {
		return fmt.Sprintf(`accounts {
				AUTH { imports: [ {service: {account: S, subject: logins}, to: %q} ] }
				S { users: [ {user: s, password: s} ], exports: [ {service: logins} ] }
			}
			authorization { timeout: 30, auth_callout { issuer: %s, account: AUTH, auth_users: [s], %s } }`, auth.CalloutSubject, issuer.public, key)
	}
	s.start(config("xkey: " + curve.public))
	serveSealedCallout(s.connect(nats.UserInfo("s", "s")), "logins", issuer, curve, func(key string) string {
		user := jwt.NewUserClaims(key)
		user.Audience = auth.GlobalAccount
		return issuer.signs(user)
	})
	s.connect(nats.UserInfo("ann", "hunter2"))

	s.write(config(""))
	if err := s.hangUp(); err == nil || !strings.Contains(err.Error(), "xkey") {
		t.Errorf("a reload that removes the key: %v", err)
	}
	s.connect(nats.UserInfo("ann", "hunter2"))
}

func TestAccountThatImportsItsCalloutNeedsAKey(t *testing.T) {
	for _, c := range []struct {
		name     string
		imported jwt.Import
		// exported is the subject on which the service gets the requests.
		exported string
	}{
		{name: "same subject", imported: jwt.Import{Subject: auth.CalloutSubject}, exported: auth.CalloutSubject},
		{name: "wildcard", imported: jwt.Import{Subject: "$SYS.REQ.*.AUTH"}, exported: auth.CalloutSubject},
		{name: "renamed", imported: jwt.Import{Subject: "logins.*", LocalSubject: "$SYS.REQ.$1.AUTH"}, exported: "logins.USER"},
	} {
		for _, encrypted := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/encrypted=%t", c.name, encrypted), func(t *testing.T) {
				r, gate, services, curve := newRealm(), newAccount(), newAccount(), newKeyOf(nkeys.PrefixByteCurve, nkeys.AlgX25519)
				services.claims.Exports.Add(&jwt.Export{Type: jwt.Service, Subject: c.imported.Subject})
				c.imported.Type, c.imported.Account = jwt.Service, services.public
				gate.claims.Imports.Add(&c.imported)
				gate.claims.EnableExternalAuthorization(newKey(nkeys.CreateUser).public)
				if encrypted {
					gate.claims.Authorization.XKey = curve.public
				}
				s := newTestServer(t, true).start(r.config(memoryResolver, r.signer.signs(gate.claims), r.signer.signs(services.claims)))

				nc := s.connect(services.user(services.key, nil).option())
				overheard := must(nc.SubscribeSync(c.exported))
				serveSealedCallout(nc, c.exported, gate.key, curve, func(user string) string { return gate.issue(user, gate.key, nil) })
				if admitted := s.admits(gate.user(gate.key, bearer)); admitted != encrypted {
					t.Errorf("the client is admitted: %t", admitted)
				}

				must(0, nc.FlushTimeout(patience))
				m, err := overheard.NextMsg(0)
				if asked := err == nil; asked != encrypted || asked && bytes.HasPrefix(m.Data, []byte("eyJ")) {
					t.Errorf("the exporting account gets %v, %v", m, err)
				}
				if !encrypted {
					s.await("set xkey in the authorization of the account's JWT", 1)
				}
			})
		}
	}
}
