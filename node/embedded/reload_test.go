package embedded

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/embedded/internal/resolver"
)

// must returns a result that only a broken machine fails to produce.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// inFile returns options with a configuration file, which gives the defaults of `weir serve`.
func inFile(t *testing.T, text string) Options {
	file := filepath.Join(t.TempDir(), "conf")
	writeFile(t, file, text)
	return Options{ConfigFile: file}
}

// startServer starts a server on the file server.conf, which it writes into the current directory.
func startServer(t *testing.T, text string) *process {
	t.Helper()
	writeFile(t, "server.conf", text)
	p := startProcess(t, &Options{Flags: []string{"-c", "server.conf", "-a", "127.0.0.1", "-p", "-1"}})
	t.Cleanup(func() { _ = p.shutdown() })
	return p
}

// startProcess starts a server that the caller has to shut down.
func startProcess(t *testing.T, o *Options) *process {
	t.Helper()
	s, err := load(o, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.JetStream.Enabled && s.JetStream.StoreDir == "" {
		s.useStoreDir(t.TempDir())
	}
	o.Logger = slog.New(newLogLines())
	p := newProcess(s, o)
	if err := p.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p
}

// admits reports whether a server lets a client in.
func admits(t *testing.T, p *process, options ...nats.Option) bool {
	t.Helper()
	nc, err := nats.Connect(p.host.Addr().String(), append(options, nats.Timeout(time.Minute))...)
	if errors.Is(err, nats.ErrAuthorization) {
		return false
	}
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()
	return true
}

// TestReloadAppliesTheOperatorsFile withdraws a signing key. The text of the configuration stays the same.
func TestReloadAppliesTheOperatorsFile(t *testing.T) {
	t.Chdir(t.TempDir())
	operator, signer := must(nkeys.CreateOperator(nkeys.AlgEd25519)), must(nkeys.CreateOperator(nkeys.AlgEd25519))
	system, account, user := must(nkeys.CreateAccount(nkeys.AlgEd25519)), must(nkeys.CreateAccount(nkeys.AlgEd25519)), must(nkeys.CreateUser(nkeys.AlgEd25519))
	claims := jwt.NewOperatorClaims(must(operator.PublicKey()))
	claims.SystemAccount = must(system.PublicKey())
	claims.SigningKeys.Add(must(signer.PublicKey()))
	writeFile(t, "operator.jwt", must(claims.Encode(operator)))
	for stored, issuer := range map[nkeys.KeyPair]nkeys.KeyPair{system: operator, account: signer} {
		key := must(stored.PublicKey())
		if err := resolver.Store("jwt", key, must(jwt.NewAccountClaims(key).Encode(issuer))); err != nil {
			t.Fatal(err)
		}
	}
	credentials := nats.UserJWTAndSeed(must(jwt.NewUserClaims(must(user.PublicKey())).Encode(account)), string(must(user.Seed())))
	p := startServer(t, fmt.Sprintf("operator: %q\nresolver { type: full, dir: jwt, timeout: %q }", "operator.jwt", "1ms"))
	if !admits(t, p, credentials) {
		t.Fatal("the user is refused from the start")
	}
	claims.SigningKeys = nil
	writeFile(t, "operator.jwt", must(claims.Encode(operator)))
	if err := p.reload(); err != nil {
		t.Fatal(err)
	}
	if admits(t, p, credentials) {
		t.Error("an account that a withdrawn key has signed is still served")
	}
}

// TestReloadClosesTheGlobalAccount adds an authorization block, which ends the access without credentials.
func TestReloadClosesTheGlobalAccount(t *testing.T) {
	t.Chdir(t.TempDir())
	const text = "accounts { SYS { users: [ {user: admin, password: secret} ] } }\nsystem_account: SYS\n"
	p := startServer(t, text)
	if !admits(t, p) {
		t.Fatal("a client without credentials is refused from the start")
	}
	writeFile(t, "server.conf", text+"authorization { timeout: 60 }")
	if err := p.reload(); err != nil {
		t.Fatal(err)
	}
	if admits(t, p) {
		t.Error("a client without credentials is still let in")
	}
}

func TestReloadOnlyRaisesTheDefaultStorageLimit(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		small, huge = 64 << 20, 1 << 60
		config      = "jetstream { store_dir: data\n%s }"
	)
	p := startServer(t, fmt.Sprintf(config, fmt.Sprint("max_file_store: ", small)))
	limitWith := func(option string) int64 {
		t.Helper()
		writeFile(t, "server.conf", fmt.Sprintf(config, option))
		if err := p.reload(); err != nil {
			t.Fatal(err)
		}
		return p.current.Load().JetStream.MaxFileBytes
	}

	if got := limitWith(""); got <= small {
		t.Errorf("the default is %d, which is no more than the limit of the start", got)
	}
	if got := limitWith(fmt.Sprint("max_file_store: ", int64(huge))); got != huge {
		t.Errorf("the configured limit has become %d", got)
	}
	if got := limitWith(""); got == huge {
		t.Error("a configured limit has become the default")
	}

	p.defaultFileBytes = huge // as if the disk had been larger at an earlier reload
	if got := limitWith(""); got != huge {
		t.Errorf("the default has fallen to %d", got)
	}
	if got := limitWith(fmt.Sprint("max_file_store: ", small)); got != small {
		t.Errorf("the configured limit has become %d", got)
	}
}
