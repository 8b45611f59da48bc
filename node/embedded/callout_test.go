//go:build unix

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
	issuer := must(nkeys.CreateAccount())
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
	issuer := must(nkeys.CreateAccount())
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
