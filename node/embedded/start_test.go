package embedded

import (
	"fmt"
	"os"
	"path/filepath"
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

func TestServersWithoutAStoreDirectoryFindTheirOwn(t *testing.T) {
	useTempDir(t)
	claim := func(port string) (dir string, release func()) {
		s, release, err := loadForStart(&Options{Flags: strings.Fields("-js -p " + port)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(release)
		if announced := strings.Contains(s.warnings.Error(), s.dataDir); announced == (s.dataDir == dataDirIn("")) {
			t.Errorf("%s is announced: %t", s.dataDir, announced)
		}
		return filepath.ToSlash(must(filepath.Rel(temporaryBase(), s.dataDir))), release
	}
	expect := func(port, want string) (release func()) {
		t.Helper()
		dir, release := claim(port)
		if dir != want {
			t.Errorf("the server on port %s takes %s, want %s", port, dir, want)
		}
		return release
	}
	first, second := expect("4001", "jetstream"), expect("4002", "port-4002/jetstream")
	expect("4002 -a 127.0.0.2", "port-4002-2/jetstream")
	if _, _, err := loadForStart(&Options{Flags: []string{"-js", "-p", "4001"}}); err == nil || !strings.Contains(err.Error(), "still running") {
		t.Errorf("a second server on the same address: %v", err)
	}
	expect("-1", "port-any/jetstream")
	first()
	second()
	expect("4002", "jetstream")() // it had stored nothing
	newTestServer(t, true).start(fmt.Sprintf("jetstream { store_dir: %q }", filepath.Join(temporaryBase(), "port-4002"))).stop()
	expect("4002", "port-4002/jetstream")
	newTestServer(t, true).start(fmt.Sprintf("jetstream { store_dir: %q }", temporaryBase()))
	expect("4003", "port-4003/jetstream")
}

func TestDefaultStoreDirectoryLeavesNoDataBehind(t *testing.T) {
	fallback, named := t.TempDir(), t.TempDir()
	useTempDir(t)
	t.Setenv("WEIR_DEFAULT_STORE_DIR", fallback)
	expect := func(base string, flags ...string) {
		t.Helper()
		s, release, err := loadForStart(&Options{Flags: flags})
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		if s.dataDir != dataDirIn(base) {
			t.Errorf("%v: the data is in %s, want it below %s", flags, s.dataDir, base)
		}
	}

	expect(fallback, "-js")
	expect(named, "-js", "-sd", named)
	newTestServer(t, true).start(fmt.Sprintf("jetstream { store_dir: %q }", temporaryBase())).stop()
	expect(temporaryBase(), "-js")
}

// The operator has deleted the files of nats-server, so nothing is left in the directory "jetstream".
func TestDefaultStoreDirDoesNotHideAdoptedData(t *testing.T) {
	useTempDir(t)
	t.Setenv("WEIR_DEFAULT_STORE_DIR", t.TempDir())
	adopted := filepath.Join(temporaryBase(), "weir-adopted")
	must(0, os.MkdirAll(filepath.Join(adopted, "wal"), 0o700))

	if s := must(readOptions(&Options{Flags: []string{"-js"}})); s.dataDir != adopted {
		t.Errorf("the data is in %s, want %s", s.dataDir, adopted)
	}
}

// The directory may be that of nats-server, whose health check fails over any entry that is no account.
func TestClaimLeavesNothingInTheTemporaryDataDirectory(t *testing.T) {
	useTempDir(t)
	must(0, os.MkdirAll(dataDirIn(""), 0o700))

	release := must(claimBase(temporaryBase()))
	release()
	if entries := must(os.ReadDir(dataDirIn(""))); len(entries) > 0 {
		t.Errorf("the directory has %v", entries)
	}
}

// TestOnlyTheDataDirectoryHasToBeWritable is the case of a container with a volume at the usual path. A directory in the place of the lock
// file stands for permissions, which do not bind root.
func TestOnlyTheDataDirectoryHasToBeWritable(t *testing.T) {
	useTempDir(t)
	must(0, os.MkdirAll(filepath.Join(temporaryBase(), "weir.lock"), 0o700))
	s, release, err := loadForStart(&Options{Flags: []string{"-js"}})
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if s.dataDir != dataDirIn("") {
		t.Errorf("the data is in %s", s.dataDir)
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
	file := s.write(r.config(memoryResolver) + "operator: \"@DIR@/operator.jwt\"\ninclude part.conf")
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
