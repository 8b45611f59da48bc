package embedded_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/embedded"
	"weir/spec/natsserver"
)

func orPanic[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// TestEmptyResolverTakesTheFirstPush runs whole servers in real time, because resolvers are outside the engine.
func TestEmptyResolverTakesTheFirstPush(t *testing.T) {
	const patience = 2 * time.Minute
	operator, system, user := orPanic(nkeys.CreateOperator(nkeys.AlgEd25519)), orPanic(nkeys.CreateAccount(nkeys.AlgEd25519)), orPanic(nkeys.CreateUser(nkeys.AlgEd25519))
	operatorJWT := orPanic(jwt.NewOperatorClaims(orPanic(operator.PublicKey())).Encode(operator))
	systemJWT := orPanic(jwt.NewAccountClaims(orPanic(system.PublicKey())).Encode(operator))
	userJWT := orPanic(jwt.NewUserClaims(orPanic(user.PublicKey())).Encode(system))
	config := func() string {
		return fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver { type: full, dir: %q, timeout: \"1ms\" }\nauthorization { timeout: 30 }\n",
			operatorJWT, orPanic(system.PublicKey()), t.TempDir())
	}

	theirs := natsserver.Start(t, natsserver.Options{Config: config()})
	ours := orPanic(embedded.Start(t.Context(), embedded.Options{Temporary: true, Config: config()}))
	defer ours.Shutdown()

	for name, url := range map[string]string{"nats-server": theirs.URL(), "weir": ours.ClientURL()} {
		nc, err := nats.Connect(url, nats.UserJWTAndSeed(userJWT, string(orPanic(user.Seed()))), nats.Timeout(patience))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := orPanic(nc.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(systemJWT), patience)); !strings.Contains(string(got.Data), "jwt updated") {
			t.Errorf("%s: %s", name, got.Data)
		}
		nc.Close()
	}
}
