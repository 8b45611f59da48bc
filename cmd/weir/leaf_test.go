//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/spec/natsserver"
)

// TestLeafNodesOfOperators joins two servers of one operator, by credentials of an account that both have. Another account may have no
// leaf nodes.
func TestLeafNodesOfOperators(t *testing.T) {
	operator, system, acme, closed := newIdentity(t, nkeys.CreateOperator), newIdentity(t, nkeys.CreateAccount), newIdentity(t, nkeys.CreateAccount),
		newIdentity(t, nkeys.CreateAccount)
	preload := ""
	for _, a := range []identity{system, acme, closed} {
		claims := jwt.NewAccountClaims(a.public)
		if a == closed {
			claims.Limits.LeafNodeConn = 0
		}
		preload += fmt.Sprintf("%s: %s\n", a.public, operator.signs(t, claims))
	}
	config := func(leafNodes string) string {
		file := filepath.Join(t.TempDir(), "a.conf")
		text := fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: MEMORY\nresolver_preload: {\n%s}\nleafnodes: { %s }\n", operator.signs(t, jwt.NewOperatorClaims(operator.public)),
			system.public, preload, leafNodes)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	credentials := func(a identity) string {
		user := newIdentity(t, nkeys.CreateUser)
		text, err := jwt.FormatUserConfig(a.signs(t, jwt.NewUserClaims(user.public)), []byte(user.seed))
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "a.creds")
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	user, _, _ := acme.user(t, nobody)
	for _, hubIsWeir := range []bool{true, false} {
		for _, leafIsWeir := range []bool{true, false} {
			t.Run(fmt.Sprintf("hub=%t,leaf=%t", hubIsWeir, leafIsWeir), func(t *testing.T) {
				port := ports(t, 1)
				remote := func(a identity) string {
					return fmt.Sprintf("{ url: \"nats-leaf://127.0.0.1:%d\", account: %s, credentials: %q }", port, a.public, credentials(a))
				}
				hubFile := config(fmt.Sprintf("listen: \"127.0.0.1:%d\"", port))
				leafFile := config("remotes: [ " + remote(acme) + ", " + remote(closed) + " ]")
				service, client := startEither(t, hubIsWeir, hubFile, user), startEither(t, leafIsWeir, leafFile, user)
				if _, err := service.Subscribe("help", func(m *nats.Msg) { _ = m.Respond([]byte("yes")) }); err != nil {
					t.Fatal(err)
				}
				for deadline := time.Now().Add(patience); ; { // the link begins a little later
					if m, err := client.Request("help", nil, patience); err == nil && string(m.Data) == "yes" {
						break
					} else if time.Now().After(deadline) {
						t.Fatalf("the hub does not answer: %v", err)
					}
				}
			})
		}
	}
	hub := startServer(t, t.TempDir(), "-c", config("listen: \"127.0.0.1:-1\""))
	at := regexp.MustCompile(`Listening for leafnode connections on (\S+)`).FindStringSubmatch(hub.log.String())
	if at == nil {
		t.Fatalf("no port for leaf nodes:\n%s", hub.log)
	}
	startServer(t, t.TempDir(), "-c", config(fmt.Sprintf("remotes: [ { url: \"nats-leaf://%s\", account: %s, credentials: %q } ]", at[1], closed.public, credentials(closed))))
	hub.await("Maximum Account Connections Exceeded")
}

// startEither starts weir or the reference server with a configuration, and connects to it.
func startEither(t *testing.T, weir bool, file string, user nats.Option) *nats.Conn {
	t.Helper()
	if weir {
		return startServer(t, t.TempDir(), "-c", file).connect(user)
	}
	nc, err := dial(natsserver.Start(t, natsserver.Options{File: file}).URL(), user)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}
