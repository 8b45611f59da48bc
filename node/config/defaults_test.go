package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"
)

const someDefaults = `default_permissions { publish: "public.>" }`

func TestDefaultPermissionsMustBeAbleToReachSomebody(t *testing.T) {
	const (
		shop   = "accounts { SHOP { users: [{user: till, password: p}] } }\n"
		global = "authorization { " + someDefaults + " }\n"
		owner  = "users: [{user: app, password: p, permissions { publish: a }}]"
		nobody = "a.conf:2:17: the default permissions of the authorization block restrict nobody"
	)
	callout := "auth_callout { account: SHOP, auth_users: [till], issuer: " + publicKey(nkeys.CreateAccount) + " }"
	for _, c := range [][2]string{
		{shop + global, nobody},
		{shop + "authorization { permissions { publish: a } }", nobody},
		{shop + global + "no_auth_user: till", nobody},
		{"operator: o.jwt, resolver: MEMORY\n" + global, nobody},

		{global, ""},
		{"accounts { SHOP {} }\n" + global, ""},
		{shop + "authorization { default_permissions {} }", ""},
		{shop + "authorization { " + someDefaults + ", " + owner + " }", ""},
		{shop + "authorization { " + someDefaults + ", " + callout + " }", ""},
		{"accounts { SHOP { " + someDefaults + ", " + owner + " }, EMPTY { " + someDefaults + " } }", ""},
	} {
		expectRefusal(t, c[0], c[1])
	}

	for app, want := range map[string]bool{"": true, someDefaults: false} {
		_, notices := judge(t, fmt.Sprintf("accounts { SHOP { users: [{user: till, password: p}] }, APP { %s } }\nauthorization { %s, %s }",
			app, someDefaults, callout))
		if strings.Contains(notices, "that the callout places in an account") != want {
			t.Errorf("with %q in the account, the notices are %q", app, notices)
		}
	}
}

func TestDefaultPermissionsDoNotCutALeafConnectionSilently(t *testing.T) {
	const (
		till    = "users: [{user: till, password: p}]"
		shop    = "accounts { SHOP { " + someDefaults + ", " + till + " }, FREE {} }"
		refused = "a.conf:2:25: leafnodes: this block admits leaf nodes to account "
	)
	for _, c := range []struct{ users, login, want string }{
		{shop, "user: edge, password: p, account: SHOP", refused + `"SHOP"`},
		{shop, "account: SHOP, nkey: " + publicKey(nkeys.CreateUser), refused + `"SHOP"`},
		{shop, "users: [{user: a, password: p, account: SHOP}, {user: b, password: p, account: SHOP}]", refused + `"SHOP"`},
		{"accounts { SHOP { " + someDefaults + " } }", "account: SHOP", refused + `"SHOP"`},
		{"authorization { " + someDefaults + ", " + till + " }", "user: edge, password: p", refused + `"$G"`},
		{"authorization { " + someDefaults + " }, accounts { A { " + till + " } }", "user: edge, password: p", refused + `"$G"`},

		{shop, "user: edge, password: p, account: FREE", ""},
		{shop, "user: edge, password: p", ""},
		{shop, "account: SHOP", ""}, // leaf nodes log in as the users of clients
		{shop, "timeout: 5", ""},
	} {
		expectRefusal(t, c.users+"\nleafnodes { port: 7422, authorization { "+c.login+" } }", c.want)
	}
}
