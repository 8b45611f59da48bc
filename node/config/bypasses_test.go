package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"weir/node/config"
	"weir/node/config/syntax"
)

const (
	publicClients = "listen: \"0.0.0.0:4222\"\n"
	localClients  = "listen: \"127.0.0.1:4222\"\n"
	oneUser       = "authorization { users: [{user: app, password: p}] }\n"
	certificate   = "cert_file: c.pem, key_file: k.pem"
	hash          = "$2a$04$cYDo7C6vERLuMg1y7gigQ.T0z2PlstOPrV5ad7xYbFmU8kXm72vj6"
)

// judge returns the refusals and the notices of a configuration, one in each line.
func judge(t *testing.T, text string) (refusals, notices string) {
	t.Helper()
	tree, err := syntax.Parse("a.conf", text, syntax.Host{})
	if err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	_, err = c.Apply(tree)
	c.Complete()
	if err = config.Join(err, c.Check()); err != nil {
		return err.Error(), ""
	}
	return "", c.Notices().Error()
}

// expectRefusal checks that a configuration has exactly one refusal, which contains want, or none if want is "".
func expectRefusal(t *testing.T, text, want string) {
	t.Helper()
	if got, _ := judge(t, text); (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "\n") {
		t.Errorf("%s\nis refused with %q, want %q", text, got, want)
	}
}

func TestClusterPortDoesNotBypassLogins(t *testing.T) {
	const (
		system = "system_account: SYS\n"
		admin  = "SYS { users: [{user: admin, password: p}] }"
		guest  = "no_auth_user: guest\n"
		device = "jetstream: on, server_name: a, mqtt { listen: \"0.0.0.0:1883\", authorization { token: t } }\n"
	)
	callout := "auth_callout { auth_users: [auth], issuer: " + publicKey(nkeys.CreateAccount) + " }"
	needsLogin := map[string]bool{
		publicClients + oneUser:                                                                      true,
		localClients + oneUser:                                                                       true,
		publicClients + "authorization { token: t }":                                                 true,
		publicClients + "accounts { A { users: [{user: a, password: p}] } }":                         true,
		publicClients + "operator: o.jwt, resolver: MEMORY":                                          true,
		publicClients + "authorization { user: auth, password: p, " + callout + " }":                 true,
		publicClients + "tls { verify: true, ca_file: ca.pem, " + certificate + " }":                 true,
		publicClients + guest + "accounts { A { users: [{user: guest}] }, B {} }":                    true,
		publicClients + guest + "accounts { A { users: [{user: guest}] } }\n" + oneUser:              true,
		publicClients + guest + "authorization { users: [{user: guest, permissions {publish: a}}] }": true,
		localClients + device: true,

		publicClients:          false,
		localClients:           false,
		publicClients + device: false,
		publicClients + "tls { " + certificate + " }":                                        false,
		publicClients + system + guest + "accounts { A { users: [{user: guest}] }, SYS {} }": false,
	}
	const public = `listen: "0.0.0.0:6222"`
	isOpen := map[string]bool{
		public:                                      true,
		`listen: "[::]:6222"`:                       true,
		`listen: "10.0.0.1:6222"`:                   true,
		`host: n1.example, port: 6222`:              true,
		public + ", trusted_network: false":         true,
		public + ", authorization { user: r }":      true,
		public + `, routes: ["nats://r:p@n2:6222"]`: true,

		`listen: "127.0.0.1:6222"`:                                 false,
		`listen: "127.0.0.2:6222"`:                                 false,
		`listen: "[::1]:6222"`:                                     false,
		`listen: "localhost:6222"`:                                 false,
		public + ", trusted_network: true":                         false,
		public + ", authorization { user: r, password: p }":        false,
		public + ", tls { ca_file: own.pem, " + certificate + " }": false,
	}
	for _, clients := range []string{
		publicClients + system + "accounts { " + admin + " }",
		localClients + system + "accounts { " + admin + " }",
		publicClients + system + guest + "accounts { A { users: [{user: guest}] }, " + admin + " }",
	} {
		for cluster, open := range isOpen {
			want := ""
			if open {
				want = "a.conf:2:3: the system account needs a login, but a server on another machine could join"
			}
			expectRefusal(t, fmt.Sprintf("cluster { name: c\n  %s\n}\n%s", cluster, clients), want)
		}
	}
	for clients, login := range needsLogin {
		for cluster, open := range isOpen {
			want := ""
			if login && open {
				want = "a.conf:2:3: clients need a login, but a server on another machine could join"
			}
			expectRefusal(t, fmt.Sprintf("cluster { name: c\n  %s\n}\n%s", cluster, clients), want)
		}
	}
}

func TestVerifyNeedsAnAuthorityWhereItIsTheOnlyLogin(t *testing.T) {
	const refusal = "any public authority"
	pinned := "pinned_certs: [" + strings.Repeat("ab", 32) + "], "
	for _, block := range []string{"%s", "websocket { port: 80, %s }", "jetstream: on, mqtt { port: 1883, %s }", "leafnodes { port: 7422, %s }"} {
		port := func(options string) string { return fmt.Sprintf(block, "tls { "+options+certificate+" }") + "\n" }
		expectRefusal(t, port("verify: true, "), refusal)
		expectRefusal(t, port("verify: true, ")+oneUser+"no_auth_user: app", refusal)
		expectRefusal(t, port("verify: true, ")+oneUser, "")
		expectRefusal(t, port("verify: true, ca_file: ca.pem, "), "")
		expectRefusal(t, port("verify: true, "+pinned), "")
		expectRefusal(t, port("verify: true, ca_file: 7, "), `"ca_file" takes text`)
		expectRefusal(t, port("verify: optional, "), "")
		expectRefusal(t, port(""), "")
	}

	cluster := func(host, more string) string {
		return fmt.Sprintf("%scluster { listen: \"%s:6222\", tls { %s }\n%s }", publicClients, host, certificate, more)
	}
	expectRefusal(t, cluster("0.0.0.0", ""), refusal)
	expectRefusal(t, cluster("0.0.0.0", "authorization { user: r, password: p }"), "")
	expectRefusal(t, cluster("0.0.0.0", "trusted_network: true"), "")
	expectRefusal(t, cluster("127.0.0.1", ""), "")
}

func TestPlainClientsDoNotSkipTheOnlyLogin(t *testing.T) {
	const refusal = "a.conf:1:0: a certificate is the only login of clients"
	with := func(options string) string {
		return "allow_non_tls: true\ntls { ca_file: ca.pem, " + certificate + ", " + options + " }\n"
	}
	for text, want := range map[string]string{
		with("verify: true"):                                 refusal,
		with("verify_and_map: true"):                         refusal,
		with("verify: true, handshake_first: auto"):          refusal,
		with("verify: true") + oneUser + "no_auth_user: app": refusal,

		with("verify: true, handshake_first: true"):                  "",
		with("verify: true") + oneUser:                               "",
		with("verify: true") + "operator: o.jwt, resolver: MEMORY":   "",
		with("verify_and_map: true") + oneUser + "no_auth_user: app": "",
		with("verify: optional"):                                     "",
	} {
		expectRefusal(t, text, want)
	}
}

func TestRoutesNeedThePlainPasswordOfAHash(t *testing.T) {
	const refusal = "the route to b:6222 has only a bcrypt hash"
	hashed := fmt.Sprintf("authorization { user: r, password: %q }, ", hash)
	for options, want := range map[string]string{
		hashed + `routes: ["nats://b:6222"]`:                          refusal,
		hashed + `routes: ["nats://r:` + hash + `@b:6222"]`:           refusal,
		hashed + `routes: ["nats://other:p@a:6222", "nats://b:6222"]`: refusal,

		hashed + `routes: []`: "",
		hashed + `routes: ["nats://r:p@a:6222", "nats://b:6222"]`:                               "",
		hashed + `routes: ["nats://other:p@b:6222"]`:                                            "",
		hashed + `routes: ["nats://b:6222"], tls { verify_and_map: true, ` + certificate + ` }`: "",
	} {
		expectRefusal(t, publicClients+"cluster { port: 6222, "+options+" }", want)
	}
}

func TestClientCertificatesAdmitNoServer(t *testing.T) {
	const clients = publicClients + oneUser + "tls { verify: true, ca_file: ca.pem, " + certificate + " }\n"
	for options, want := range map[string]bool{
		"ca_file: ca.pem }":                                         true,
		"ca_file: own.pem }":                                        false,
		"ca_file: ca.pem }, trusted_network: true":                  false,
		"ca_file: ca.pem }, authorization { user: r, password: p }": false,
	} {
		refusals, notices := judge(t, clients+`cluster { listen: "0.0.0.0:6222", tls { `+certificate+", "+options+" }")
		if (refusals != "") != want || strings.Contains(refusals, "the same ca_file") != want {
			t.Errorf("%s: refusals %q, notices %q", options, refusals, notices)
		}
	}
}
