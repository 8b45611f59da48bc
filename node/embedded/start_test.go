package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
)

func TestConfigurationsStartAsInTheReference(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		// then, if not nil, checks what the configuration means.
		then func(*rawClient) bool
	}{
		"TLS behind a proxy": {"tls {}\nallow_non_tls: true", func(c *rawClient) bool { return c.info["tls_available"] == true }},
		"resolver alone":     {"resolver: MEMORY", nil},
		"preload alone":      {"resolver: MEMORY\nresolver_preload {}", nil},
		"empty allow": {`no_auth_user: u, authorization { users: [ {user: u, permissions { pub { allow: [], deny: ">" }, sub { allow: [], deny: ">" } }} ] }`,
			func(c *rawClient) bool {
				complaints, _ := c.exchange("PUB a 0\r\n\r\nSUB a 1\r\n")
				return strings.Count(complaints, "Permissions Violation") == 2
			}},
		"variable PASS": {`no_auth_user: u, authorization { PASS: p, users: [ {user: u, password: $PASS} ] }
			leafnodes { authorization { PASS: p, users: [ {user: l, password: $PASS} ] } }`, nil},
		"switched off": {`https_port: 0, ocsp: false, ocsp_cache: false, proxy_protocol: false, mqtt { port: 0 }, gateway { port: 0 }, proxies { trusted: [] }
			authorization { proxy_required: false }, cluster { permissions {}, accounts: [] }, jetstream { enabled: false, tpm {} }
			leafnodes { tls { ocsp_peer: false, pinned_certs: [], verify_cert_and_check_known_urls: false, cert_match_skip_invalid: false } }`, nil},
		"switched off in blocks": {"ocsp { mode: never }, ocsp_cache { type: none }, mqtt {}, websocket { tls { ocsp_peer { verify: false } } }", nil},
	} {
		t.Run(name, func(t *testing.T) {
			besideReference(t, func(t *testing.T, s *testServer) {
				client := s.start(c.text).dial(auth.Standard, login{})
				if client == nil || c.then != nil && !c.then(client) {
					t.Errorf("the client is served otherwise: %+v", client)
				}
			})
		})
	}
}

func TestRemoteWaitsForItsCredentialsAndAccount(t *testing.T) {
	r, a := newRealm(), newAccount()
	hub := newTestServer(t, true).start(r.config(memoryResolver, r.signer.signs(a.claims)) + allPorts)
	leaf := newTestServer(t, true)
	t.Setenv("SECRETS", leaf.dir)
	leaf.start(r.config(fullResolver) + fmt.Sprintf(`leafnodes { reconnect: "10ms", remotes: [ {url: %q, account: %s, credentials: "$SECRETS/late.creds"} ] }`,
		hub.addresses[auth.LeafNode], a.public))
	leaf.await("is dialed once the resolver has its account", 1)
	r.push(leaf, r.signer.signs(a.claims))
	leaf.await("Error trying to connect as leafnode", 1)
	user := a.user(a.key, nil)
	credentials := must(jwt.FormatUserConfig(user.JWT, must(user.signer.Seed())))
	writeFile(t, filepath.Join(leaf.dir, "late.creds"), "\uFEFF"+string(credentials))
	hub.await("Leafnode connection created", 1)
}

func TestIgnoredOptionIsLoggedOnce(t *testing.T) {
	s := newTestServer(t, true).start("accounts { A { jetstream { cluster_traffic: owner } }, B { jetstream { cluster_traffic: owner } } }")
	s.await(`option "cluster_traffic" has no effect`, 1)
	if n, _ := s.weir.logQueue.Target().(*logLines).count(`option "cluster_traffic" has no effect`); n != 1 {
		t.Errorf("%d notices", n)
	}
}

// TestCheckRefusesWhatAStartRefuses has mistakes that show only when the named files are read.
func TestCheckRefusesWhatAStartRefuses(t *testing.T) {
	const missing = "{ cert_file: absent.pem, key_file: absent.key }"
	s, r := newTestServer(t, true), newRealm()
	for text, want := range map[string]string{
		"cluster { port: -1, tls " + missing + " }":                        "absent.pem",
		"leafnodes { remotes: [ { url: h, tls " + missing + " } ] }":       "absent.pem",
		r.config("URL(http://127.0.0.1:0/)") + "resolver_tls " + missing:   "absent.pem",
		r.config(memoryResolver) + "leafnodes { remotes: [ { url: h } ] }": "public key",
		"remote_syslog: host":                             "remote_syslog",
		"websocket { port: -1, tls {} }":                  "missing 'cert_file'",
		`operator: "@DIR@/server.conf", resolver: MEMORY`: "server.conf",
	} {
		flags := &Options{ConfigFile: s.write(text)}
		_, _, started := loadForStart(flags)
		if checked := checkOnly(flags); checked == nil || started == nil || checked.Error() != started.Error() || !strings.Contains(checked.Error(), want) {
			t.Errorf("%s: -t says %v, the start %v, want %q", text, checked, started, want)
		}
	}
}

func TestCheckDialsNobodyAndWritesNothing(t *testing.T) {
	s, r := newTestServer(t, true), newRealm()
	if err := checkOnly(&Options{ConfigFile: s.write(r.config("URL(http://127.0.0.1:0/)") + `jetstream { store_dir: "@DIR@/data" }`)}); err != nil {
		t.Error(err)
	}
	if files := must(os.ReadDir(s.dir)); len(files) != 1 {
		t.Errorf("the directory holds %v", files)
	}
}

func TestKeyWithoutACertificateIsIgnoredWhereAServerIsDialed(t *testing.T) {
	s, err := load(&Options{ConfigFile: newTestServer(t, true).write("leafnodes { remotes: [ { url: h, tls { key_file: absent.key } } ] }")}, nil)
	if err != nil || !strings.Contains(s.warnings.Error(), "key_file") {
		t.Errorf("the error is %v, the notices are %v", err, s.warnings)
	}
}

func TestFilesMayBeginWithAByteOrderMark(t *testing.T) {
	s, r, mark := newTestServer(t, true), newRealm(), "\uFEFF"
	writeFile(t, filepath.Join(s.dir, "operator.jwt"), mark+r.operator.signs(r.claims))
	writeFile(t, filepath.Join(s.dir, "part.conf"), mark+"# a comment\nmax_payload: 77\ntls { "+newAuthority(t).issue("marked").options+" }")
	inFile := regexp.MustCompile(`(?m)^\s*operator\b.*`).ReplaceAllLiteralString(r.config(memoryResolver), `operator: "@DIR@/operator.jwt"`)
	file := s.write(inFile + "include part.conf")
	if loaded, err := load(&Options{ConfigFile: file}, nil); err != nil || loaded.MaxPayloadBytes != 77 {
		t.Fatal(err)
	}
	writeFile(t, file, mark+"port: 1\nprot: 2")
	if _, err := load(&Options{ConfigFile: file}, nil); err == nil || !strings.HasPrefix(err.Error(), file+`:2:1: unknown field "prot"`) {
		t.Error(err)
	}
}

func TestConfigurationMayBeInUTF16(t *testing.T) {
	s := newTestServer(t, true)
	for name, text := range map[string]string{"a.conf": "include b.conf\r\n", "b.conf": "include c.conf\r\n", "c.conf": "max_payload: 77\r\n"} {
		writeFile(t, filepath.Join(s.dir, name), "\xff\xfe"+strings.Join(strings.Split(text, ""), "\x00")+"\x00")
	}
	if loaded, err := load(&Options{ConfigFile: filepath.Join(s.dir, "a.conf")}, nil); err != nil || loaded.MaxPayloadBytes != 77 {
		t.Errorf("the included option is not read: %v", err)
	}
}

func TestSyntaxErrorsNameTheFileAndNoSecret(t *testing.T) {
	s := newTestServer(t, true)
	for _, secret := range []string{"123456789012345678901234567890", "$ecret123456", "123456kx", `"123456\q"`, "123456.789.x", "123456 789"} {
		file := s.write("jetstream { key: " + secret + " }")
		if _, err := load(&Options{ConfigFile: file}, nil); err != nil && (!strings.HasPrefix(err.Error(), file) || strings.Contains(err.Error()[len(file):], "123456")) {
			t.Errorf("%s: %v", secret, err)
		}
	}
	seed := string(must(newAccount().Seed()))
	for _, text := range []string{
		"authorization { auth_callout { issuer: SEED, xkey: SEED } }", "trusted_keys: SEED", "resolver_pinned_accounts: SEED",
		"operator: SEED, resolver: MEMORY",
	} {
		if _, err := load(&Options{ConfigFile: s.write(strings.ReplaceAll(text, "SEED", seed))}, nil); err == nil || strings.Contains(err.Error(), seed) {
			t.Errorf("%s: %v", text, err)
		}
	}
	if _, err := load(&Options{ConfigFile: s.write("port: $ABSENT")}, nil); err == nil || !strings.Contains(err.Error(), "ABSENT") {
		t.Errorf("a variable that is not set: %v", err)
	}
}
