package embedded_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/embedded"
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
	operator, system, user := orPanic(nkeys.CreateOperator()), orPanic(nkeys.CreateAccount()), orPanic(nkeys.CreateUser())
	operatorJWT := orPanic(jwt.NewOperatorClaims(orPanic(operator.PublicKey())).Encode(operator))
	systemJWT := orPanic(jwt.NewAccountClaims(orPanic(system.PublicKey())).Encode(operator))
	userJWT := orPanic(jwt.NewUserClaims(orPanic(user.PublicKey())).Encode(system))
	config := func() string {
		return fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver { type: full, dir: %q, timeout: \"1ms\" }\nauthorization { timeout: 30 }\n",
			operatorJWT, orPanic(system.PublicKey()), t.TempDir())
	}

	options := &server.Options{DontListen: true, NoLog: true, NoSigs: true}
	orPanic(0, options.ProcessConfigString(config()))
	theirs := orPanic(server.NewServer(options))
	theirs.Start()
	defer theirs.Shutdown()
	ours := orPanic(embedded.Start(t.Context(), embedded.Options{Temporary: true, DontListen: true, Config: config()}))
	defer ours.Shutdown()

	for _, s := range []nats.InProcessConnProvider{theirs, ours} {
		nc, err := nats.Connect("", nats.InProcessServer(s), nats.UserJWTAndSeed(userJWT, string(orPanic(user.Seed()))), nats.Timeout(patience))
		if err != nil {
			t.Fatalf("%T: %v", s, err)
		}
		if got := orPanic(nc.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(systemJWT), patience)); !strings.Contains(string(got.Data), "jwt updated") {
			t.Errorf("%T: %s", s, got.Data)
		}
		nc.Close()
	}
}
