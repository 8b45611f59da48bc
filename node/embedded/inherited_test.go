package embedded

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"weir/model/subject"
)

// These tests are about what configurations and programs bring along from nats-server.

func connects(nc *nats.Conn, err error) bool {
	if err == nil {
		nc.Close()
	}
	return err == nil
}

func dial(s *Server, options ...nats.Option) (*nats.Conn, error) {
	return nats.Connect(s.ClientURL(), append(options, nats.Timeout(patience), nats.NoReconnect())...)
}

func TestAckBeforeSyncIsWarnedAbout(t *testing.T) {
	for option, warns := range map[string]bool{
		`unsafe_ack_before_sync: "500ms"`: true, `sync_interval: always`: false, `sync_interval: "500ms"`: false,
	} {
		_, notices, err := Check(Options{Config: "jetstream { " + option + " }"})
		if err != nil || strings.Contains(fmt.Sprint(notices), "last 500ms") != warns {
			t.Errorf("%s: %q, %v", option, notices, err)
		}
	}

	s := newTestServer(t, true).start(`jetstream { store_dir: "@DIR@", unsafe_ack_before_sync: "500ms" }`)
	s.await("turns durability off", 1)
	s.await("synced every 500ms", 1)

	newTestServer(t, true).start(`jetstream { store_dir: "@DIR@", sync_interval: 2m }`).await("acknowledged after sync", 1)
}

func TestAllAlgorithmsOrOnlyTheClassicalOneAreAllowed(t *testing.T) {
	for list, want := range map[string]string{
		"Ed25519": "<nil>", "ed25519, ML-DSA-44, ML-DSA-65, ML-DSA-87": "<nil>", "ed25519, ML-DSA-44": "unless it lists",
		"ed25519-nkey": "unless it lists", "ed25519, RS256": `"RS256"`,
	} {
		if err := checkOnly(&Options{Config: "allowed_algorithms: [" + list + "]"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", list, err)
		}
	}
}

func TestConnectHasALimitOfItsOwn(t *testing.T) {
	s := start(t, Options{Config: "max_connect_line: 100000"})
	if connects(dial(s, nats.Name(strings.Repeat("n", 100000)))) {
		t.Error("a CONNECT beyond the limit is accepted")
	}

	nc := must(dial(s, nats.Name(strings.Repeat("n", 90000))))
	defer nc.Close()
	must(0, nc.Publish(strings.Repeat("s", 5000), nil))
	if nc.FlushTimeout(patience) == nil {
		t.Error("the limit applies to PUB too")
	}
}

func TestCheckReloadTellsRestartsFromMistakes(t *testing.T) {
	const running = "port: 4000\njetstream { unsafe_ack_before_sync: 1s }\n"
	was, next := filepath.Join(t.TempDir(), "was.conf"), filepath.Join(t.TempDir(), "next.conf")
	writeFile(t, was, running)
	for change, want := range map[string][2]bool{"max_payload: 100": {false, false}, "server_name: b": {true, true}, "what: 1": {true, false}} {
		writeFile(t, next, running+change)
		err := CheckReload(Options{Flags: []string{"-c", was}}, next)
		if got := [2]bool{err != nil, errors.Is(err, ErrRestartRequired)}; got != want {
			t.Errorf("%s: %v", change, err)
		}
	}
}

func TestOptionalCertificatesAreVerified(t *testing.T) {
	ca := newAuthority(t)
	s := start(t, Options{Config: "tls { verify: optional, " + ca.issue("server").options + " }"})
	known, foreign := ca.issue("client").settings, newAuthority(t).issue("stranger").settings.Certificates[0]
	none, stranger := known.Clone(), known.Clone()
	none.Certificates = nil
	stranger.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &foreign, nil }

	for settings, want := range map[*tls.Config]bool{known: true, none: true, stranger: false} {
		if got := connects(dial(s, nats.Secure(settings))); got != want {
			t.Errorf("a client is admitted: %t, want %t", got, want)
		}
	}
}

func TestProgramProvidesTLS(t *testing.T) {
	ca := newAuthority(t)
	own, client := ca.issue("server").settings, ca.issue("client", "client.example").settings
	provided := &tls.Config{Certificates: own.Certificates, ClientCAs: own.RootCAs, ClientAuth: tls.RequireAndVerifyClientCert}
	const mapped = "tls { verify_and_map: true, timeout: 30 }\nauthorization { users: [{user: client.example}] }\n"
	s := start(t, Options{TLSConfig: provided, Config: mapped + `https: "127.0.0.1:-1"`})

	anonymous := client.Clone()
	anonymous.Certificates = nil
	if !connects(dial(s, nats.Secure(client))) || connects(dial(s, nats.Secure(anonymous))) {
		t.Error("the certificate does not decide who is admitted")
	}
	probe := http.Client{Transport: &http.Transport{TLSClientConfig: anonymous, DisableKeepAlives: true}}
	must(probe.Get(s.MonitorURL() + "/healthz")).Body.Close()

	for _, wrong := range []Options{
		{TLSConfig: &tls.Config{}},
		{TLSConfig: own, Config: mapped},
		{TLSConfig: provided, Config: "tls { " + ca.issue("other").options + " }"},
	} {
		if err := checkOnly(&wrong); !strings.Contains(fmt.Sprint(err), "Options.TLSConfig") {
			t.Errorf("with %q: %v", wrong.Config, err)
		}
	}
}

func TestInProcessIsAConnectionType(t *testing.T) {
	s := start(t, Options{Config: `no_auth_user: inside, authorization { users: [
		{user: inside, password: p, allowed_connection_types: [IN_PROCESS]}
		{user: standard, password: p, allowed_connection_types: [STANDARD]}
		{user: web, password: p, allowed_connection_types: [WEBSOCKET]} ] }`})
	for user, want := range map[string][2]bool{"": {true, false}, "inside": {true, false}, "standard": {true, true}, "web": {false, false}} {
		var login []nats.Option
		if user != "" {
			login = append(login, nats.UserInfo(user, "p"))
		}
		if got := [2]bool{connects(inProcess(s, login...)), connects(dial(s, login...))}; got != want {
			t.Errorf("user %q is admitted in the process and by TCP: %v, want %v", user, got, want)
		}
	}
}

func TestHealthNeedsNoPort(t *testing.T) {
	s := start(t, Options{DontListen: true})
	status := func(path string) int {
		w := httptest.NewRecorder()
		s.MonitorHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w.Code
	}
	if err := s.Health(); err != nil || status("/jsz") != http.StatusOK || status("/healthz?account=$G&stream=S") != http.StatusNotFound {
		t.Errorf("a running server: %v", err)
	}
	if urls := s.WebSocketURL() + s.LeafNodeURL() + s.ClusterURL() + s.ProfileURL(); urls != "" {
		t.Errorf("closed ports have URLs: %s", urls)
	}

	must(0, s.Shutdown())
	if s.Health() == nil || status("/jsz") != http.StatusServiceUnavailable {
		t.Error("a stopped server is healthy")
	}
}

func TestEveryPortHasAURL(t *testing.T) {
	s := start(t, Options{Config: allPorts + `prof_port: -1, jetstream: false, cluster { name: c, listen: "127.0.0.1:-1" }`})
	ports := map[string]bool{}
	for _, text := range []string{s.ClientURL(), s.WebSocketURL(), s.LeafNodeURL(), s.ClusterURL(), s.ProfileURL()} {
		address := must(url.Parse(text)).Host
		must(net.Dial("tcp", address)).Close()
		ports[address] = true
	}
	if len(ports) != 5 {
		t.Errorf("the ports are %v", ports)
	}
}

func TestHealthOfLeafRemotesAndTheirDenyLists(t *testing.T) {
	const path = "/healthz?leaf-remotes-connected=true"
	hub := newTestServer(t, true).start(`leafnodes { listen: "127.0.0.1:-1", authorization { user: u, password: p, account: HUB } }
		accounts { HUB { users: [{user: h, password: p}] } }, no_auth_user: h`)
	remote := func(password string) string {
		return fmt.Sprintf(`jetstream { store_dir: "@DIR@" }
			leafnodes { remotes: [{url: "nats://u:%s@%s", deny_exports: "{{account-hash-leaf-remote()}}"}] }`,
			password, hub.weir.host.LeafAddr())
	}

	leaf := newTestServer(t, true).start(remote("wrong"))
	leaf.await("Leafnode connection created", 1)
	if body := leaf.get(path); !strings.Contains(body, "is not connected") || strings.Contains(body, "wrong") {
		t.Errorf("with a refused link: %s", body)
	}

	far, local := hub.connect(), leaf.connect()
	received := must(far.SubscribeSync("*"))
	must(0, far.FlushTimeout(patience))
	leaf.reload(remote("p"))
	awaitInterest(leaf, hub)
	if body := leaf.get(path); !strings.Contains(body, `"ok"`) {
		t.Errorf("with a link: %s", body)
	}

	denied := subject.Accounts{Own: "HUB"}.Expand("{{account-hash()}}")
	must(0, local.Publish(denied, nil))
	must(0, local.Publish("end", nil))
	for m := must(received.NextMsg(patience)); m.Subject != "end"; m = must(received.NextMsg(patience)) {
		if m.Subject == denied {
			t.Error("a denied subject has crossed the link")
		}
	}
}

func TestOperatorsAreInvalidOnlyIfAllAre(t *testing.T) {
	expired, early, valid := &jwt.OperatorClaims{}, &jwt.OperatorClaims{}, &jwt.OperatorClaims{}
	expired.Expires, early.NotBefore, valid.Expires = 100, 101, 101
	for want, operators := range map[string][]*jwt.OperatorClaims{"expired": {expired}, "not valid before": {early}, "": {expired, valid}} {
		if got := invalidOperators(operators, time.Unix(100, 0)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAccountHashesInExportsImportsAndMappings(t *testing.T) {
	s := start(t, Options{Config: `accounts {
		A { users: [{user: a, password: p}], mappings { in: "out.{{account-hash()}}" }, exports: [{stream: "out.{{account-hash()}}"}] }
		B { users: [{user: b, password: p}], imports: [{stream: {account: A, subject: "out.{{account-hash-import()}}"}, to: "{{account-hash()}}"}] } }`})
	a, b := must(inProcess(s, nats.UserInfo("a", "p"))), must(inProcess(s, nats.UserInfo("b", "p")))
	defer a.Close()
	defer b.Close()

	received := must(b.SubscribeSync("*"))
	must(0, b.FlushTimeout(patience))
	must(0, a.Publish("in", nil))
	if got, want := must(received.NextMsg(patience)).Subject, (subject.Accounts{Own: "B"}).Expand("{{account-hash()}}"); got != want {
		t.Errorf("the message arrives on %s, want %s", got, want)
	}
}

func TestOlderAccountCannotUndoARevocation(t *testing.T) {
	for _, resolver := range []string{memoryResolver, fullResolver} {
		r, a, s := newRealm(), newAccount(), newTestServer(t, true)
		fired, old := a.user(a.key, nil), issuedAt(a.claims, r.signer, time.Now().Add(-time.Hour))
		s.start(r.config(resolver, old))
		a.claims.Revoke(fired.signer.public)
		r.push(s, r.signer.signs(a.claims))

		if response := r.push(s, old); !strings.Contains(response, "older than the stored") || s.admits(fired) {
			t.Errorf("resolver %s: %s", resolver, response)
		}
	}
}
