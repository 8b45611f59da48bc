package embedded

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/storage"
	"weir/spec/gate"
)

func TestProblemsOutsideTheEngineAreListedAndFailNoProbe(t *testing.T) {
	muteHub := must(net.Listen("tcp", "127.0.0.1:0"))
	defer muteHub.Close()

	// The server's own certificate is valid, and the next one of its chain is not.
	ca := newAuthority(t)
	options, chain := ca.issue("server").options, filepath.Join(ca.dir, "server.pem")
	expired := must(x509.CreateCertificate(rand.Reader, &x509.Certificate{NotAfter: time.Now().Add(-time.Hour)}, ca.cert, &ca.key.PublicKey, ca.key))
	writeFile(t, chain, string(must(os.ReadFile(chain)))+string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: expired})))

	s := newTestServer(t, true).start(fmt.Sprintf(`jetstream { store_dir: "@DIR@" }, tls { %s }
		leafnodes { remotes: [{url: "nats-leaf://edge:secret@%s"}] }`, options, muteHub.Addr()))

	if err := os.MkdirAll(filepath.Join(s.weir.dataDir, event.AsideDir("old-10")), 0o700); err != nil {
		t.Fatal(err)
	}
	<-s.weir.monitor.asides.refresh(s.weir.dataDir, storage.Encryption{})

	listed, metrics := s.get("/problemz"), s.get("/metrics")
	for _, kind := range []string{"leaf_down", "certificate_expired", "set_aside"} {
		counted := regexp.MustCompile(`weir_problems\{kind="` + kind + `".*\} 1\n`).MatchString(metrics)
		if !strings.Contains(listed, kind) || !counted {
			t.Errorf("%s is counted: %v; the list is %s", kind, counted, listed)
		}
		if health := s.get("/healthz?details=true"); strings.Contains(health, kind) {
			t.Errorf("/healthz says %s", health)
		}
	}
	if strings.Contains(listed+metrics, "secret") {
		t.Errorf("the password of the remote is shown: %s", listed)
	}
}

func TestOnlyAnEarlierIdentityWithAStreamIsAProblem(t *testing.T) {
	gate.Only(t, "starts many servers")

	for _, c := range []struct {
		name, key       string
		stream, onlyLog bool
	}{
		{name: "no stream"},
		{name: "no stream, encrypted", key: "secret"},
		{name: "a stream", stream: true},
		{name: "a stream that is only in the log", key: "secret", stream: true, onlyLog: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			text := `jetstream { store_dir: "@DIR@" }`
			if c.key != "" {
				text = fmt.Sprintf(`jetstream { store_dir: "@DIR@", key: %q }`, c.key)
			}
			s := newTestServer(t, true).start(text)
			if c.stream {
				must(s.connect().Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), patience))
				must(s.connect().Request("S", nil, patience))
			}
			s.stop()
			aside := must(setAside(s.weir.dataDir))
			if c.onlyLog {
				if err := os.RemoveAll(filepath.Join(aside, "groups")); err != nil {
					t.Fatal(err)
				}
			}

			s.start(text)
			<-s.weir.monitor.asides.refresh(s.weir.dataDir, encryption(&s.weir.Config))
			if listed := s.get("/problemz"); strings.Contains(listed, "set_aside") != c.stream {
				t.Errorf("the problems are %s", listed)
			}
		})
	}
}

// expectRefusal has a client fail to log in, and compares the problems, as "KIND ITEM".
func expectRefusal(t *testing.T, p *process, want string, options ...nats.Option) {
	t.Helper()
	if admits(t, p, options...) {
		t.Fatal("the client is admitted")
	}

	got := ""
	for _, problem := range monitor.Problems(p.monitor) {
		got += string(problem.Kind) + " " + problem.Item
	}
	if got != want {
		t.Errorf("the problems are %q, want %q", got, want)
	}
}

func TestAnAccountAtItsLimitOfConnectionsIsNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	p := startServer(t, `accounts { SHOP { limits { max_connections: 1 }, users: [ {user: u, password: p} ] } }`)
	connect(t, p, nats.UserInfo("u", "p"))
	if _, err := nats.Connect(p.host.Addr().String(), nats.UserInfo("u", "p"), nats.Timeout(patience)); err == nil {
		t.Fatal("the second client is admitted")
	}

	// The refusal counts once its socket has closed.
	var problems []monitor.Problem
	for end := time.Now().Add(patience); len(problems) == 0 && time.Now().Before(end); {
		problems = monitor.Problems(p.monitor)
	}
	if len(problems) != 1 || !strings.Contains(problems[0].What, "for SHOP") {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestACalloutIsAProblemOnlyIfItDecidesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	issuer := must(nkeys.CreateAccount(nkeys.AlgEd25519))
	const text = `authorization { timeout: 60, users: [ {user: s, password: s} ], auth_callout { issuer: %q, auth_users: [s] } }`
	p := startServer(t, fmt.Sprintf(text, must(issuer.PublicKey())))

	service := connect(t, p, nats.UserInfo("s", "s"))
	must(service.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		request := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Error = request.Server.ID, "wrong password"
		answer := must(response.Encode(issuer))
		issuer = must(nkeys.CreateAccount(nkeys.AlgEd25519)) // the server does not know the key of the next answer
		must(0, m.Respond([]byte(answer)))
	}))
	must(0, service.FlushTimeout(patience))

	expectRefusal(t, p, "")
	expectRefusal(t, p, "login_undecided callout")
}

func TestAResolverIsAProblemOnlyIfItDecidesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	operator, system := must(nkeys.CreateOperator(nkeys.AlgEd25519)), must(must(nkeys.CreateAccount(nkeys.AlgEd25519)).PublicKey())
	var status atomic.Int64
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(status.Load()))
		fmt.Fprint(w, must(jwt.NewAccountClaims(system).Encode(operator)))
	}))
	defer web.Close()

	status.Store(http.StatusOK)
	p := startServer(t, fmt.Sprintf("trusted_keys: %q\nsystem_account: %q\nresolver: \"URL(%s/)\"", must(operator.PublicKey()), system, web.URL))
	stranger := func() nats.Option {
		user := must(nkeys.CreateUser(nkeys.AlgEd25519))
		return nats.UserJWTAndSeed(must(jwt.NewUserClaims(must(user.PublicKey())).Encode(must(nkeys.CreateAccount(nkeys.AlgEd25519)))), string(must(user.Seed())))
	}

	status.Store(http.StatusNotFound)
	expectRefusal(t, p, "", stranger())
	status.Store(http.StatusBadGateway)
	expectRefusal(t, p, "login_undecided resolver", stranger())
}
