package embedded

import (
	"log/slog"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/config/syntax"
	"weir/transport/wire"
)

// TestAccessWithoutCredentials has users in the system account alone, and then something that makes them not the only ones. What is
// open is warned of.
func TestAccessWithoutCredentials(t *testing.T) {
	const system = `accounts { SYS { users: [ {user: s, password: s} ] } }, system_account: SYS` + "\n"
	for text, want := range map[string]struct {
		open   bool
		warned string
	}{
		system:                                  {true, "Only the system account SYS has users"},
		system + "authorization { timeout: 1 }": {false, ""},
		`accounts { A { users: [ {user: s, password: s} ] } }`:                                  {false, ""},
		`cluster { name: C, listen: "0.0.0.0:6222" }`:                                           {true, "The cluster has neither a password nor tls"},
		`cluster { name: C, listen: "127.0.0.1:6222" }`:                                         {true, ""},
		`cluster { name: C, listen: "0.0.0.0:6222", trusted_network: true }`:                    {true, ""},
		"cluster { name: C, listen: \"0.0.0.0:6222\", authorization { user: r, password: r } }": {true, ""},
	} {
		tree, err := syntax.Parse("", text, syntax.Host{})
		if err != nil {
			t.Fatal(err)
		}
		s := &settings{Config: config.Default()}
		if _, err := s.Apply(tree); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		s.Complete()
		a, err := auth.New(authConfig(s))
		if err != nil {
			t.Fatal(err)
		}
		identity, ok := a.Authenticate(&wire.Connect{}, &auth.Proof{})
		if ok != want.open || ok && identity.Account != config.GlobalAccount {
			t.Errorf("%s: without credentials %v, as %+v", text, ok, identity)
		}
		if strings.Contains(text, "password: s") {
			if _, ok := a.Authenticate(&wire.Connect{User: "s", Password: "wrong"}, &auth.Proof{}); ok {
				t.Errorf("%s: a wrong password is let in", text)
			}
			if _, ok := a.Authenticate(&wire.Connect{User: "s", Password: "s"}, &auth.Proof{}); !ok {
				t.Errorf("%s: the user is not let in", text)
			}
		}
		var lines strings.Builder
		warnOpen(slog.New(slog.NewTextHandler(&lines, nil)), s)
		if got := lines.String(); (got != "") != (want.warned != "") || !strings.Contains(got, want.warned) {
			t.Errorf("%s: the log says %q", text, got)
		}
	}
}
