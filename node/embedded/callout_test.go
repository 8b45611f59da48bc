package embedded

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/host"
)

// TestCalloutFollowsTheConfiguration has a service admit a client without permissions of its own, after a reload of the timeout.
func TestCalloutFollowsTheConfiguration(t *testing.T) {
	t.Chdir(t.TempDir())
	issuer := must(nkeys.CreateAccount(nkeys.AlgEd25519))
	const text = `accounts { AUTH { users: [ {user: s, password: s} ] }, A { default_permissions { publish { deny: secret } } } }
		authorization { timeout: %d, auth_callout { issuer: %q, account: AUTH, auth_users: [s] } }`
	p := startServer(t, fmt.Sprintf(text, 60, must(issuer.PublicKey())))
	writeFile(t, "server.conf", fmt.Sprintf(text, 3600, must(issuer.PublicKey())))
	must(0, p.reload())
	service, seconds := connect(t, p, nats.UserInfo("s", "s")), make(chan int64, 1)
	must(service.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		request := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		seconds <- request.Expires - request.IssuedAt
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Audience = "A"
		response.Audience, response.Jwt = request.Server.ID, must(user.Encode(issuer))
		must(0, m.Respond([]byte(must(response.Encode(issuer)))))
	}))
	must(0, service.FlushTimeout(patience))
	info := must(connect(t, p).Request("$SYS.REQ.USER.INFO", nil, time.Minute))
	if !strings.Contains(string(info.Data), `"deny":["secret"]`) {
		t.Errorf("the default permissions of the account do not apply: %s", info.Data)
	}
	if s := <-seconds; s <= 60 {
		t.Errorf("the service has %d seconds", s)
	}
}

// TestLoginOutlastsAReload reloads the configuration while the service considers a client, as often as a login starts again.
func TestLoginOutlastsAReload(t *testing.T) {
	t.Chdir(t.TempDir())
	issuer := must(nkeys.CreateAccount(nkeys.AlgEd25519))
	const text = `accounts { AUTH { users: [ {user: s, password: s} ] }, A {}, %s {} }
		authorization { timeout: 60, auth_callout { issuer: %q, account: AUTH, auth_users: [s] } }`
	p := startServer(t, fmt.Sprintf(text, "B", must(issuer.PublicKey())))
	service, asked := connect(t, p, nats.UserInfo("s", "s")), 0
	must(service.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		if asked++; asked <= host.AuthRestartsMax {
			writeFile(t, "server.conf", fmt.Sprintf(text, fmt.Sprint("B", asked), must(issuer.PublicKey())))
			must(0, p.reload())
		}
		request := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Audience = "A"
		response.Audience, response.Jwt = request.Server.ID, must(user.Encode(issuer))
		must(0, m.Respond([]byte(must(response.Encode(issuer)))))
	}))
	must(0, service.FlushTimeout(patience))
	if !admits(t, p) {
		t.Error("the client is refused")
	}
}

// TestCalloutUserCannotAnswerItselfUnderAnotherLogin has a service that admits any login, and names only the users whose password is "named".
func TestCalloutUserCannotAnswerItselfUnderAnotherLogin(t *testing.T) {
	t.Chdir(t.TempDir())
	issuer := must(nkeys.CreateAccount(nkeys.AlgEd25519))
	const text = `authorization { timeout: 60, users: [ {user: s, password: s} ], auth_callout { issuer: %q, auth_users: [s] } }`
	p := startServer(t, fmt.Sprintf(text, must(issuer.PublicKey())))
	service := connect(t, p, nats.UserInfo("s", "s"))
	must(service.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		request := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Audience, user.Resp = auth.GlobalAccount, &jwt.ResponsePermission{MaxMsgs: 1, Expires: time.Hour}
		user.Pub.Allow.Add("ask")
		if request.ConnectOptions.Password == "named" {
			user.Name = request.ConnectOptions.Username
		}
		response.Audience, response.Jwt = request.Server.ID, must(user.Encode(issuer))
		must(0, m.Respond([]byte(must(response.Encode(issuer)))))
	}))
	answers := must(service.SubscribeSync("forbidden"))
	must(0, service.FlushTimeout(patience))

	ignoreErrors := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	for _, c := range []struct {
		name                 string
		requester, responder nats.Option
		mayAnswer            bool
	}{
		{name: "two login names", requester: nats.UserInfo("a", "x"), responder: nats.UserInfo("b", "x")},
		{name: "a token and a login name", requester: nats.Token("x"), responder: nats.UserInfo("b", "x")},
		{name: "no login name", requester: nats.Name("a"), responder: nats.Name("a")},
		{name: "one named user", requester: nats.UserInfo("a", "named"), responder: nats.UserInfo("a", "named")},
		{name: "two named users", requester: nats.UserInfo("a", "named"), responder: nats.UserInfo("b", "named"), mayAnswer: true},
		{name: "a named responder", requester: nats.UserInfo("b", "x"), responder: nats.UserInfo("b", "named"), mayAnswer: true},
	} {
		requester, responder := connect(t, p, c.requester), connect(t, p, c.responder, ignoreErrors)
		requests := must(responder.SubscribeSync("ask"))
		must(0, responder.FlushTimeout(patience))
		must(0, requester.PublishRequest("ask", "forbidden", nil))
		must(0, must(requests.NextMsg(patience)).Respond(nil))
		must(0, responder.FlushTimeout(patience))
		must(0, service.FlushTimeout(patience))

		_, err := answers.NextMsg(0)
		if answered := err == nil; answered != c.mayAnswer {
			t.Errorf("%s: the answer arrives: %t", c.name, answered)
		}
	}
}
