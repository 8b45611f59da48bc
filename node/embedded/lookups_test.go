package embedded

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/embedded/internal/resolver"
)

func connect(t *testing.T, p *process, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(p.host.Addr().String(), append(options, nats.Timeout(time.Minute), nats.NoReconnect())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// TestStrangersDoNotChooseWhatIsLookedUp names an account that would end the line of the lookup request and forge a message.
func TestStrangersDoNotChooseWhatIsLookedUp(t *testing.T) {
	t.Chdir(t.TempDir())
	operator, system, user := must(nkeys.CreateOperator(nkeys.AlgEd25519)), must(nkeys.CreateAccount(nkeys.AlgEd25519)), must(nkeys.CreateUser(nkeys.AlgEd25519))
	key := must(system.PublicKey())
	if err := resolver.Store("jwt", key, must(jwt.NewAccountClaims(key).Encode(operator))); err != nil {
		t.Fatal(err)
	}
	const text = "trusted_keys: %q\nsystem_account: %q\nresolver { type: full, dir: jwt, timeout: \"1ms\" }"
	p := startServer(t, fmt.Sprintf(text, must(operator.PublicKey()), key))
	claims, seed := jwt.NewUserClaims(must(user.PublicKey())), string(must(user.Seed()))
	admin := connect(t, p, nats.UserJWTAndSeed(must(claims.Encode(system)), seed))
	sub := must(admin.SubscribeSync("$SYS.REQ.>"))
	must(0, admin.FlushTimeout(patience))
	claims.IssuerAccount = "x 1 6\r\nforged\r\nMSG y"
	if admits(t, p, nats.UserJWTAndSeed(must(claims.Encode(must(nkeys.CreateAccount(nkeys.AlgEd25519)))), seed)) {
		t.Error("the stranger is let in")
	}
	must(0, admin.Publish("$SYS.REQ.end", nil))
	if m := must(sub.NextMsg(time.Minute)); m.Subject != "$SYS.REQ.end" {
		t.Errorf("the system account receives %q on %q", m.Data, m.Subject)
	}
}
