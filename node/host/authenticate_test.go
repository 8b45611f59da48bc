package host

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/soak"
)

// guarded runs a host without streams, and users with the password "p": plain, and hashed.
func guarded(t *testing.T, cost int, authTimeout time.Duration) (*Host, auth.Config) {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte("p"), cost)
	if err != nil {
		t.Fatal(err)
	}
	users := auth.Config{Users: []auth.User{{Name: "plain", Password: "p"}, {Name: "hashed", Password: string(hash)}}}
	authenticator, err := auth.New(users)
	if err != nil {
		t.Fatal(err)
	}
	h, err := New(Options{
		Listen: "127.0.0.1:0", WriteDeadline: time.Minute, Log: slog.New(slog.DiscardHandler),
		Node: node.Config{Engine: engine.Config{
			ServerID: "NID", ServerName: "n", Auth: authenticator, Seed: 1, Boot: 1,
			Limits: engine.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 1 << 20, Connections: 100,
				PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: int64(authTimeout)},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- h.Run() }()
	t.Cleanup(func() {
		if err := h.Shutdown(); err != nil {
			t.Error(err)
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return h, users
}

// visitor is a client that reads line by line.
type visitor struct {
	t    *testing.T
	sock net.Conn
	in   *bufio.Reader
}

func visit(t *testing.T, h *Host, user, password string) *visitor {
	t.Helper()
	sock, err := net.Dial("tcp", h.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sock.Close() })
	v := &visitor{t, sock, bufio.NewReader(sock)}
	v.say(fmt.Sprintf("CONNECT {\"verbose\":false,\"user\":%q,\"pass\":%q}\r\nPING\r\n", user, password))
	return v
}

func (v *visitor) say(text string) {
	if _, err := v.sock.Write([]byte(text)); err != nil {
		v.t.Error(err)
	}
}

// hears waits for a line with the given prefix.
func (v *visitor) hears(start string) {
	v.t.Helper()
	for {
		line, err := v.in.ReadString('\n')
		if err != nil {
			v.t.Fatalf("waiting for %q: %v", start, err)
		}
		if strings.HasPrefix(line, start) {
			return
		}
	}
}

// TestHashesAreProvedBesideTheNode occupies every authentication slot: only clients with a hashed password have to wait.
func TestHashesAreProvedBesideTheNode(t *testing.T) {
	soak.Only(t, soak.Timing)
	h, users := guarded(t, bcrypt.MinCost, 2*time.Second) // expires while clients wait to be authenticated
	busy := h.authSlots.free
	for range busy {
		h.authSlots.begin("")
	}
	waiting, wrong := visit(t, h, "hashed", "p"), visit(t, h, "hashed", "q")
	if h.waitFor(patience, h.authSlots.queued); !h.authSlots.queued() {
		t.Fatal("hashed passwords are checked without waiting for a slot")
	}
	other := visit(t, h, "plain", "p")
	other.hears("PONG")
	idle, err := net.Dial("tcp", h.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	(&visitor{t, idle, bufio.NewReader(idle)}).hears("-ERR 'Authentication Timeout'") // the others have not run into it
	for range busy {
		h.authSlots.end()
	}
	waiting.hears("PONG")
	wrong.hears("-ERR 'Authorization Violation'")
	for range busy {
		h.authSlots.begin("")
	}
	visit(t, h, "hashed", "p").hears("PONG")                                                  // the password is known
	h.Reload(changeOfUsers(t, h, append(users.Users, auth.User{Name: "new", Password: "p"}))) // an unchanged hash is not verified again
	waiting.say("PING\r\n")
	waiting.hears("PONG")
	visit(t, h, "new", "p").hears("PONG")
	for range busy {
		h.authSlots.end()
	}
}

// changeOfUsers returns a change that replaces the users and keeps the limits.
func changeOfUsers(t *testing.T, h *Host, users []auth.User) Change {
	t.Helper()
	next, err := auth.New(auth.Config{Users: users})
	if err != nil {
		t.Fatal(err)
	}
	limits := h.options.Node.Engine.Limits
	return Change{WriteDeadline: time.Minute, Clients: event.Reload{
		Users: next, ControlLineBytes: limits.ControlLineBytes, PayloadBytes: limits.PayloadBytes, PendingBytes: limits.PendingBytes,
		Connections: limits.Connections, PingIntervalNanos: limits.PingIntervalNanos, PingsOut: limits.PingsOut, AuthTimeoutNanos: limits.AuthTimeoutNanos,
	}}
}

// TestReloadChecksNewHashesOutsideTheLock replaces the hash of a connected user while all slots are taken: the reload waits for one, and
// clients are served meanwhile.
func TestReloadChecksNewHashesOutsideTheLock(t *testing.T) {
	h, users := guarded(t, bcrypt.MinCost, patience)
	client := visit(t, h, "hashed", "p")
	client.hears("PONG")
	hash, err := bcrypt.GenerateFromPassword([]byte("p"), bcrypt.MinCost) // with another salt
	if err != nil {
		t.Fatal(err)
	}
	change := changeOfUsers(t, h, []auth.User{users.Users[0], {Name: "hashed", Password: string(hash)}})
	for range authSlotsMax() {
		h.authSlots.begin("")
	}
	reloaded := make(chan struct{}, 1)
	go func() {
		h.Reload(change)
		reloaded <- struct{}{}
	}()
	if h.waitFor(patience, func() bool { return h.authSlots.queued() || len(reloaded) > 0 }); !h.authSlots.queued() {
		t.Fatal("the reload checks a hashed password without waiting for a slot")
	}
	visit(t, h, "plain", "p").hears("PONG")
	for range authSlotsMax() {
		h.authSlots.end()
	}
	<-reloaded
	client.say("PING\r\n")
	client.hears("PONG")
}

// queued reports whether a check waits for a slot.
func (js *authSlots) queued() bool {
	js.mu.Lock()
	defer js.mu.Unlock()
	return len(js.turns) > 0
}

// TestClientsAreServedDuringAPasswordCheck waits for a round trip that begins and ends within one bcrypt computation. There can be none if
// passwords are checked under the engine's lock.
func TestClientsAreServedDuringAPasswordCheck(t *testing.T) {
	soak.Only(t, soak.Timing)
	h, _ := guarded(t, bcrypt.DefaultCost, patience)
	other := visit(t, h, "plain", "p")
	other.hears("PONG")
	stacks := make([]byte, 1<<20)
	hashing := func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("bcrypt.CompareHashAndPassword"))
	}
	for range 50 {
		// One stranger at a time, so that two sightings of bcrypt belong to the same check.
		stranger, closed := visit(t, h, "hashed", "wrong"), make(chan error, 1)
		go func() {
			_, err := io.Copy(io.Discard, stranger.in)
			closed <- err
		}()
		for len(closed) == 0 {
			before := hashing()
			other.say("PING\r\n")
			other.hears("PONG")
			if before && hashing() {
				return
			}
		}
	}
	t.Fatal("no PING was answered while a password was being checked")
}

func TestAddressesTakeTurnsToAuthenticate(t *testing.T) {
	js := newAuthSlots(authSlotsMax())
	js.free = 0
	var order []string
	queue := func(address string) {
		turn := make(chan struct{})
		if len(js.waiting[address]) == 0 {
			js.turns = append(js.turns, address)
		}
		js.waiting[address] = append(js.waiting[address], turn)
	}
	for range 3 {
		queue("stranger")
	}
	queue("friend")
	for len(js.turns) > 0 {
		order = append(order, js.turns[0])
		js.end()
	}
	if got := strings.Join(order, " "); got != "stranger friend stranger stranger" || js.free != 0 {
		t.Errorf("%s, %d free", got, js.free)
	}
	if js.end(); js.free != 1 {
		t.Errorf("%d free", js.free)
	}
}
