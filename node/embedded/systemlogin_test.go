package embedded

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/node/auth"
	"weir/node/config"
	"weir/transport/wire"
)

func TestSystemPasswordTurnsNoClientAway(t *testing.T) {
	const refused = ""
	admin := wire.Connect{User: "admin", Password: "secret"}
	for name, c := range map[string]struct {
		variable, config string
		way              auth.ConnType
		connect          wire.Connect
		account          string
	}{
		"the operator":           {variable: "secret", connect: admin, account: "$SYS"},
		"no credentials":         {variable: "secret", account: "$G"},
		"a made-up user":         {variable: "secret", connect: wire.Connect{User: "sensor", Password: "secret"}, account: "$G"},
		"a made-up token":        {variable: "secret", connect: wire.Connect{Token: "secret"}, account: "$G"},
		"another password":       {variable: "secret", connect: wire.Connect{User: "admin", Password: "admin"}, account: "$G"},
		"an MQTT device":         {variable: "secret", way: auth.MQTT, connect: admin, account: "$G"},
		"a leaf node":            {variable: "secret", way: auth.LeafNode, connect: admin, account: "$G"},
		"an empty variable":      {connect: wire.Connect{User: "admin"}, account: "$G"},
		"no system account":      {variable: "secret", config: "no_system_account: true", connect: admin, account: "$G"},
		"another system account": {variable: "secret", config: "accounts { OPS {} }, system_account: OPS", connect: admin, account: "OPS"},
		"configured users":       {variable: "secret", config: "authorization { user: u, password: p }", connect: admin, account: refused},
		"a configured token":     {variable: "secret", config: "authorization { token: t }", connect: admin, account: refused},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("WEIR_SYSTEM_PASSWORD", c.variable)
			users := must(auth.New(authConfig(must(readOptions(&Options{Config: c.config})))))

			identity, ok := users.Authenticate(&c.connect, &auth.Proof{ConnType: c.way})
			if identity.Account != c.account || ok != (c.account != refused) {
				t.Errorf("admitted: %v, to the account %q; want %q", ok, identity.Account, c.account)
			}
		})
	}
}

func TestSystemPasswordOpensTheSystemAccount(t *testing.T) {
	t.Setenv("WEIR_SYSTEM_PASSWORD", "secret")
	s := start(t, Options{DontListen: true})

	for password, want := range map[string]error{"secret": nil, "wrong": nats.ErrNoResponders} {
		nc := must(inProcess(s, nats.UserInfo("admin", password)))
		if _, err := nc.Request("$SYS.REQ.SERVER.PING.VARZ", nil, patience); !errors.Is(err, want) {
			t.Errorf("with the password %q, a request for the system account ends with %v", password, err)
		}
		nc.Close()
	}
}

func TestTheClusterPortDoesNotBypassTheSystemPassword(t *testing.T) {
	const clients = `server_name: a, host: "0.0.0.0"` + "\n"
	for _, password := range []string{"", "secret"} {
		t.Setenv("WEIR_SYSTEM_PASSWORD", password)
		guarded := password != ""

		_, _, err := Check(inFile(t, clients+`cluster { name: c, listen: "0.0.0.0:6222" }`))
		if refused := err != nil && strings.Contains(err.Error(), "the system account needs a login"); refused != guarded {
			t.Errorf("with the password %q, the check of a public cluster port ends with %v", password, err)
		}
		s := must(readOptions(&Options{Config: clients + "cluster { name: c, port: 6222 }"}))
		if local := s.LocalOnly(config.ClusterPort); local != guarded {
			t.Errorf("with the password %q, a cluster port without an address is local: %v", password, local)
		}
	}
}
