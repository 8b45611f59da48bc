package host

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"weir/node"
	"weir/node/auth"
	"weir/node/auth/callout"
	"weir/node/engine"
	"weir/spec/gate"
)

// checks counts the allocations of bcrypt, keys and JWTs since the process began. All of them allocate, so a complete heap profile shows
// every call with its callers, however short it is. inside holds those made on behalf of the engine, by call chain.
func checks() (outside int64, inside map[string]int64) {
	runtime.GC() // the profile lags by up to two collections
	runtime.GC()
	var records []runtime.MemProfileRecord
	n, ok := runtime.MemProfile(nil, true)
	for !ok {
		records = make([]runtime.MemProfileRecord, 2*n)
		n, ok = runtime.MemProfile(records, true)
	}
	inside = map[string]int64{}
	for i := range records[:n] {
		var chain []string
		for _, pc := range records[i].Stack() {
			chain = append(chain, runtime.FuncForPC(pc-1).Name())
		}
		text := strings.Join(chain, "\n")
		has := func(part string) bool { return strings.Contains(text, part) }
		switch {
		case !has("/bcrypt.") && !has("/nkeys.") && !has("/jwt/v2."):
		case has("weir/node/broker/session.") || has("weir/node/broker.") || has("weir/node/engine."):
			inside[text] += records[i].AllocObjects
		case has("weir/node/auth.(*AuthResult).Decide"):
			outside += records[i].AllocObjects
		}
	}
	return outside, inside
}

func sure[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// credentials is one way to prove an identity that is expensive to check.
type credentials struct {
	name string
	// config returns the server's side. Hashes get a new salt with each call, so that a reload cannot rely on its cache.
	config func() auth.Config
	// connect returns the fields of CONNECT. Wrong ones name the right user.
	connect  func(nonce string, right bool) string
	leafOnly bool
}

// allCredentials returns every kind of credentials. account signs JWT users and the answers of the callout service.
func allCredentials(account nkeys.KeyPair) []credentials {
	operator, user := sure(nkeys.CreateOperator(nkeys.AlgEd25519)), sure(nkeys.CreateUser(nkeys.AlgEd25519))
	accountKey, userKey := sure(account.PublicKey()), sure(user.PublicKey())
	hash := func() string { return string(sure(bcrypt.GenerateFromPassword([]byte("true"), bcrypt.MinCost))) }
	password := func(_ string, right bool) string { return fmt.Sprintf(`"user":"u","pass":"%t"`, right) }
	sign := func(nonce string, right bool) string {
		if !right {
			nonce += "x"
		}
		return fmt.Sprintf(`"sig":%q`, base64.RawURLEncoding.EncodeToString(sure(user.Sign([]byte(nonce)))))
	}
	nkey := func(nonce string, right bool) string { return fmt.Sprintf(`"nkey":%q,%s`, userKey, sign(nonce, right)) }
	hashed := func() []auth.User { return []auth.User{{Name: "u", Password: hash()}} }
	keyed := []auth.User{{Name: userKey, Nkey: true}}
	userJWT := sure(jwt.NewUserClaims(userKey).Encode(account))
	trust := func(sentinel string) func() auth.Config {
		signed := sure(auth.DecodeAccount(sure(jwt.NewAccountClaims(accountKey).Encode(operator))))
		return func() auth.Config {
			return auth.Config{Trust: &auth.TrustConfig{Keys: []string{sure(operator.PublicKey())}, Accounts: []*auth.Account{signed}, Sentinel: sentinel}}
		}
	}
	return []credentials{
		{name: "password", connect: password, config: func() auth.Config { return auth.Config{Users: hashed()} }},
		{name: "token", config: func() auth.Config { return auth.Config{Token: hash()} },
			connect: func(_ string, right bool) string { return fmt.Sprintf(`"auth_token":"%t"`, right) }},
		{name: "nkey", connect: nkey, config: func() auth.Config { return auth.Config{Users: keyed} }},
		{name: "JWT", config: trust(""),
			connect: func(nonce string, right bool) string { return fmt.Sprintf(`"jwt":%q,%s`, userJWT, sign(nonce, right)) }},
		{name: "sentinel", config: trust(userJWT), connect: sign},
		{name: "callout", connect: password, config: func() auth.Config {
			return auth.Config{Users: append(hashed(), auth.User{Name: "service", Password: "p"}), Callout: &auth.Callout{
				Account: auth.GlobalAccount, Issuer: accountKey, Users: []string{"service"}, Accounts: map[string]*auth.Limits{auth.GlobalAccount: nil},
			}}
		}},
		{name: "leaf password", leafOnly: true, connect: password,
			config: func() auth.Config { return auth.Config{LeafNodes: &auth.LeafNodes{Users: hashed()}} }},
		{name: "leaf nkey", leafOnly: true, connect: nkey,
			config: func() auth.Config { return auth.Config{LeafNodes: &auth.LeafNodes{Users: keyed}} }},
	}
}

// TestNoExpensiveCheckRunsInTheEngine takes every kind of credentials through every occasion on which they are checked, on the ports for
// clients and for leaf nodes. The engine runs under the lock, so it must never be the caller of a hash or a signature.
func TestNoExpensiveCheckRunsInTheEngine(t *testing.T) {
	gate.Only(t, "keeps a server busy")

	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	account := sure(nkeys.CreateAccount(nkeys.AlgEd25519))
	all := allCredentials(account)
	runtime.MemProfileRate = 1
	outside, inside := checks()
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) {
			h, accounts := hostFor(t, c.config(), account)
			reload := func() {
				change := changeOfUsers(t, h, nil)
				change.Clients.Users, change.Accounts = sure(auth.New(c.config())), accounts
				h.Reload(change)
			}
			c.goThrough(t, h.LeafAddr(), false, reload)
			if !c.leafOnly {
				c.goThrough(t, h.Addr(), true, reload)
			}
			outsideBefore, insideBefore := outside, inside
			if outside, inside = checks(); outside == outsideBefore {
				t.Error("no check was seen outside the engine")
			}
			for chain, count := range inside {
				if count > insideBefore[chain] {
					t.Fatalf("the engine checks credentials:\n%s", chain)
				}
			}
		})
	}
}

// goThrough presents the credentials on every occasion: wrong and right, alone and several in one write, before and after a reload.
func (c *credentials) goThrough(t *testing.T, address net.Addr, repeats bool, reload func()) {
	t.Helper()
	greet := func() (v *visitor, connect func(right bool) string) {
		sock := sure(net.Dial("tcp", address.String()))
		t.Cleanup(func() { _ = sock.Close() })
		v = &visitor{t, sock, bufio.NewReader(sock)}
		var info struct{ Nonce string }
		if err := json.Unmarshal([]byte(strings.TrimPrefix(sure(v.in.ReadString('\n')), "INFO")), &info); err != nil {
			t.Fatal(err)
		}
		return v, func(right bool) string {
			return fmt.Sprintf("CONNECT {\"verbose\":false,%s}\r\nPING\r\n", c.connect(info.Nonce, right))
		}
	}
	stranger, connect := greet()
	stranger.say(connect(false))
	stranger.hears("-ERR 'Authorization Violation'")
	client, connect := greet()
	client.say(connect(true))
	client.hears("PONG")
	reload()
	client.say("PING\r\n")
	client.hears("PONG")
	if repeats { // a leaf node may send only one CONNECT
		client.say("PING\r\n" + connect(true) + connect(false))
		client.hears("-ERR 'Authorization Violation'")
	}
}

// hostFor runs a host with the given users, and the callout service if they need one.
func hostFor(t *testing.T, users auth.Config, account nkeys.KeyPair) (*Host, []engine.Account) {
	t.Helper()
	var accounts []engine.Account
	if users.Trust != nil {
		accounts = []engine.Account{{Name: sure(account.PublicKey())}}
	}
	key := sure(nkeys.CreateServer(nkeys.AlgEd25519))
	h := sure(New(Options{
		Listen: "127.0.0.1:0", LeafNodes: &LeafNodes{Listen: "127.0.0.1:0"}, WriteDeadline: time.Minute, Log: slog.New(slog.DiscardHandler),
		Callout: &callout.Server{ID: jwt.ServerID{ID: sure(key.PublicKey())}, Key: key},
		Node: node.Config{Engine: engine.Config{
			ServerID: "NID", ServerName: "n", Auth: sure(auth.New(users)), Accounts: accounts, Seed: 1, Boot: 1,
			Limits: engine.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 1 << 20, Connections: 100,
				PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: 120e9},
		}},
	}))
	ended := make(chan error)
	go func() { ended <- h.Run() }()
	t.Cleanup(func() {
		if err := errors.Join(h.Shutdown(), <-ended); err != nil {
			t.Error(err)
		}
	})
	if users.Callout != nil {
		service := visit(t, h, "service", "p")
		service.hears("PONG")
		service.say("SUB " + auth.CalloutSubject + " 1\r\nPING\r\n")
		service.hears("PONG")
		go answerCallouts(service, account)
	}
	return h, accounts
}

// answerCallouts admits the clients that have the right password, until the connection ends.
func answerCallouts(service *visitor, account nkeys.KeyPair) {
	for lines := bufio.NewScanner(service.in); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) != 5 || fields[0] != "MSG" || !lines.Scan() {
			continue
		}
		request := sure(jwt.DecodeAuthorizationRequestClaims(lines.Text()))
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Audience, response.Audience = auth.GlobalAccount, request.Server.ID
		if request.ConnectOptions.Password == "true" {
			response.Jwt = sure(user.Encode(account))
		} else {
			response.Error = "wrong password"
		}
		text := sure(response.Encode(account))
		service.say(fmt.Sprintf("PUB %s %d\r\n%s\r\n", fields[3], len(text), text))
	}
}
