//go:build unix

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// awaitInterest waits until a server of two knows the subscriptions that the other had when they met. The log reports the route before
// they arrive, but they precede the frames of the first election.
func (s *server) awaitInterest() {
	s.t.Helper()
	s.await("JetStream cluster new metadata leader")
}

// TestPushedAccountsReachAllServers pushes an account to a cluster, and another one while a server of it is away.
func TestPushedAccountsReachAllServers(t *testing.T) {
	operator, system := newIdentity(t, nkeys.CreateOperator), newIdentity(t, nkeys.CreateAccount)
	base := ports(t, 2)
	var servers []*server
	for i := range 2 {
		dir := t.TempDir()
		text := fmt.Sprintf(`server_name: n%d
			trusted_keys: %s
			system_account: %s
			resolver: { type: full, dir: %q, interval: "1s" }
			resolver_preload: { %s: %s }
			cluster { name: C, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d", "nats://127.0.0.1:%d"], authorization { user: r, password: p } }
			`, i, operator.public, system.public, filepath.Join(dir, "jwt"), system.public, operator.signs(t, jwt.NewAccountClaims(system.public)), base+i, base, base+1)
		file := filepath.Join(dir, "a.conf")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		servers = append(servers, startServer(t, dir, "-c", file))
	}
	servers[0].awaitInterest()
	boss, _, _ := system.user(t, nobody)
	admin := servers[0].connect(boss)
	push := func(answers int) nats.Option {
		t.Helper()
		account := newIdentity(t, nkeys.CreateAccount)
		inbox := admin.NewInbox()
		sub, err := admin.SubscribeSync(inbox)
		if err != nil {
			t.Fatal(err)
		}
		if err := admin.PublishRequest("$SYS.REQ.CLAIMS.UPDATE", inbox, []byte(operator.signs(t, jwt.NewAccountClaims(account.public)))); err != nil {
			t.Fatal(err)
		}
		for range answers {
			if m, err := sub.NextMsg(patience); err != nil || !strings.Contains(string(m.Data), "jwt updated") {
				t.Fatalf("push: %v, %v", m, err)
			}
		}
		user, _, _ := account.user(t, nobody)
		return user
	}
	user := push(2)
	here, there := servers[0].connect(user), servers[1].connect(user)
	if _, err := there.Subscribe("q", func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
		t.Fatal(err)
	}
	if err := there.FlushTimeout(patience); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(patience); ; { // the other server hears of the subscription a little later
		if _, err := here.Request("q", nil, patience); err == nil {
			break
		} else if time.Now().After(deadline) {
			t.Fatalf("clients of the account at two servers do not reach each other: %v", err)
		}
	}
	servers[1].end(syscall.SIGTERM)
	late := push(1)
	servers[1].start()
	for deadline := time.Now().Add(patience); ; {
		nc, err := dial(servers[1].url, late)
		if err == nil {
			nc.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the server that was away does not learn of the account: %v", err)
		}
	}
}

// TestAccountsComeFromAWebServer connects users of accounts that only a web server has; one of them keeps its stream when the web server
// is gone.
func TestAccountsComeFromAWebServer(t *testing.T) {
	operator, system, account := newIdentity(t, nkeys.CreateOperator), newIdentity(t, nkeys.CreateAccount), newIdentity(t, nkeys.CreateAccount)
	claims := jwt.NewAccountClaims(account.public)
	claims.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1}
	known := map[string]string{
		"/a/" + system.public:  operator.signs(t, jwt.NewAccountClaims(system.public)),
		"/a/" + account.public: operator.signs(t, claims),
	}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if known[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write([]byte(known[r.URL.Path]))
	}))
	defer site.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "a.conf")
	text := fmt.Sprintf("trusted_keys: %s\nsystem_account: %s\nresolver: URL(%s/a)\njetstream: enabled", operator.public, system.public, site.URL)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, dir, "-c", file)
	user, _, _ := account.user(t, nobody)
	stranger, _, _ := newIdentity(t, nkeys.CreateAccount).user(t, nobody)
	if _, err := dial(s.url, stranger); err == nil {
		t.Fatal("a user of an account that nobody has signed is let in")
	}
	js, err := s.connect(user).JetStream(nats.MaxWait(patience))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("s", nil); err != nil {
		t.Fatal(err)
	}
	site.Close()
	s.end(syscall.SIGTERM)
	s.start()
	if js, err = s.connect(user).JetStream(nats.MaxWait(patience)); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("s", nil, nats.ExpectLastSequence(1)); err != nil {
		t.Fatal(err)
	}
}

// TestCacheAsksTheCluster connects a user to a server that learns of the account from the other one, which has all of them.
func TestCacheAsksTheCluster(t *testing.T) {
	operator, system, account := newIdentity(t, nkeys.CreateOperator), newIdentity(t, nkeys.CreateAccount), newIdentity(t, nkeys.CreateAccount)
	base := ports(t, 2)
	var servers []*server
	for i, kind := range []string{"full", "cache"} {
		dir := t.TempDir()
		text := fmt.Sprintf(`server_name: n%d
			trusted_keys: %s
			system_account: %s
			resolver: { type: %s, dir: %q }
			resolver_preload: { %s: %s }
			cluster { name: C, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d", "nats://127.0.0.1:%d"], authorization { user: r, password: p } }
			`, i, operator.public, system.public, kind, filepath.Join(dir, "jwt"), system.public, operator.signs(t, jwt.NewAccountClaims(system.public)), base+i, base, base+1)
		file := filepath.Join(dir, "a.conf")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if kind == "full" {
			if err := os.MkdirAll(filepath.Join(dir, "jwt"), 0o700); err != nil {
				t.Fatal(err)
			}
			text := operator.signs(t, jwt.NewAccountClaims(account.public))
			if err := os.WriteFile(filepath.Join(dir, "jwt", account.public+".jwt"), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		servers = append(servers, startServer(t, dir, "-c", file))
	}
	servers[1].awaitInterest()
	user, _, _ := account.user(t, nobody)
	servers[1].connect(user)
}
