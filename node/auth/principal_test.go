package auth

import (
	"testing"

	"github.com/nats-io/jwt/v2"

	"weir/transport/wire"
)

func TestPrincipalOfJWTFollowsItsAccount(t *testing.T) {
	withRole := func(r *realm, allowed string) {
		r.scoped(func(role *jwt.UserScope) { role.Template.Pub.Allow.Add(allowed + ".{{name()}}") })
	}
	withDefaults := func(r *realm, allowed string) {
		r.accountClaims.DefaultPermissions.Pub.Allow = jwt.StringList{allowed + ".joe"}
	}
	for name, allow := range map[string]func(r *realm, allowed string){"role": withRole, "defaults": withDefaults} {
		r := newRealm(t)
		allow(r, "old")
		identity, err := r.connects()
		if err != nil {
			t.Fatal(name, err)
		}

		allow(r, "new")
		if _, err := r.connects(); err != nil {
			t.Fatal(name, err)
		}
		p := mustNew(t, Config{Trust: &r.config}).PermissionsOf(identity.Account, identity.Principal(MQTT))
		if p == nil || p.MayPublish([]byte("old.joe")) || !p.MayPublish([]byte("new.joe")) {
			t.Errorf("%s: the permissions after the update are %+v", name, p)
		}
	}
}

func TestJWTWithOwnPermissionsHasNoPrincipal(t *testing.T) {
	r := newRealm(t)
	r.claims.Pub.Allow.Add("own")
	r.accountClaims.DefaultPermissions.Pub.Allow.Add("default")
	if identity, err := r.connects(); err != nil || identity.Principal(MQTT) != "" {
		t.Errorf("got %q, %v", identity.Principal(MQTT), err)
	}
}

func TestPrincipalOfConfiguredLoginFollowsReloads(t *testing.T) {
	narrow, err := NewPermissions(PermissionsConfig{Publish: Rules{Allow: []string{"a"}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		config  Config
		connect wire.Connect
	}{
		"user":       {config: Config{Users: []User{{Name: "u", Password: "p"}}}, connect: wire.Connect{User: "u", Password: "p"}},
		"mqtt block": {config: Config{MQTT: &Override{User: "u", Password: "p"}}, connect: wire.Connect{User: "u", Password: "p"}},
		"token":      {config: Config{Token: "secret"}, connect: wire.Connect{Password: "secret"}},
		"anonymous":  {},
	} {
		identity, ok := mustNew(t, c.config).Authenticate(&c.connect, &Proof{ConnType: MQTT})
		c.config.DefaultPermissions = narrow
		reloaded, principal := mustNew(t, c.config), identity.Principal(MQTT)
		if !ok || reloaded.PermissionsOf(GlobalAccount, principal) != narrow || reloaded.PermissionsOf("other", principal) != nil {
			t.Errorf("%s: admitted %v as %s", name, ok, principal)
		}
	}
}
