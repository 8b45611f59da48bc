package host

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/engine"
	"weir/spec/ident"
	"weir/transport/wire"
)

// TestAccountThatUsedMuchWaitsWhileOthersAreServed puts an account an hour over its share of engine time. Its client's input is not
// processed, but that must not block the shutdown.
func TestAccountThatUsedMuchWaitsWhileOthersAreServed(t *testing.T) { usedMuch(t, false) }

// TestAccountThatUsedMuchWaitsOnTheFastPath is the same test with a message that needs no step.
func TestAccountThatUsedMuchWaitsOnTheFastPath(t *testing.T) {
	h := newHost(t, t.TempDir(), twoAccounts(t))
	c := talkAs(t, h, "greedy", "SUB s 1\r\n")
	overspend(h)
	c.say("PUB s 4\r\nlate\r\n")

	s := schedule{t: t, host: h}
	s.await("the reader to wait for its turn", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.turns.queues["GREEDY"] != nil
	})
	s.must(h.Shutdown())
	if rest, _ := io.ReadAll(c.lines); bytes.Contains(rest, []byte("late")) {
		t.Errorf("the server said %q", rest)
	}
}

// Two accounts use the same subject. Each gets only its own message, and is charged for it.
func TestFastPathServesSeveralAccounts(t *testing.T) {
	h := newHost(t, t.TempDir(), twoAccounts(t))
	defer func() { _ = h.Shutdown() }()
	users := []string{"greedy", "other"}
	clients := []*talker{talkAs(t, h, users[0], "SUB s 1\r\n"), talkAs(t, h, users[1], "SUB s 1\r\n")}

	for i, user := range users {
		h.mu.Lock()
		reader := &connection{Conn: h.conns[ident.Conn(i+1)].Conn, host: h}
		h.mu.Unlock()
		if reader.route([]wire.Op{{Kind: wire.KindPub, Subject: []byte("s"), Payload: []byte(user)}}) != 1 {
			t.Fatalf("the message of %s is left to the engine", user)
		}
		if _, _, payload := clients[i].next(); payload != user {
			t.Errorf("%s gets %q", user, payload)
		}
	}
	if charged := len(h.turns.routedUntil); charged != len(users) {
		t.Errorf("%d accounts are charged", charged)
	}
}

func twoAccounts(t *testing.T) func(*Options) {
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "greedy", Account: "GREEDY"}, {Name: "other", Account: "OTHER"}}})
	if err != nil {
		t.Fatal(err)
	}
	return func(o *Options) {
		o.Node.Engine.Auth = users
		o.Node.Engine.Accounts = []engine.Account{{Name: "GREEDY"}, {Name: "OTHER"}}
	}
}

// overspend puts GREEDY an hour over its share.
func overspend(h *Host) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := (*clock)(h).Now().Mono
	h.turns.shares.Charge("OTHER", now+int64(time.Hour), 0)
	h.turns.shares.Charge("GREEDY", now, int64(time.Hour))
	h.turns.contested.Store(true)
}

// TestAccountsTakeTurnsAfterAReload is the same test on a server that started with a single account.
func TestAccountsTakeTurnsAfterAReload(t *testing.T) { usedMuch(t, true) }

func usedMuch(t *testing.T, reloaded bool) {
	accounts := []engine.Account{{Name: "GREEDY"}, {Name: "OTHER"}}
	h := newHost(t, t.TempDir(), twoAccounts(t), func(o *Options) {
		if reloaded {
			o.Node.Engine.Accounts = accounts[:1]
		}
	})
	if reloaded {
		h.mu.Lock()
		h.node.Engine().SetAccounts(accounts, nil)
		h.mu.Unlock()
	}
	conn, err := net.Dial("tcp", h.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ping := func() {
		if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := fmt.Fprintf(conn, "CONNECT {\"verbose\":false,\"user\":\"greedy\"}\r\n"); err != nil {
		t.Fatal(err)
	}
	ping()
	for got := []byte{}; !bytes.Contains(got, []byte("PONG\r\n")); {
		part := make([]byte, 4096)
		n, err := conn.Read(part)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, part[:n]...)
	}
	overspend(h)
	ping()
	if err := h.Shutdown(); err != nil {
		t.Error(err)
	}
	rest, _ := io.ReadAll(conn) // what was sent and not read resets the connection
	if bytes.Contains(rest, []byte("PONG\r\n")) {
		t.Errorf("the server said %q", rest)
	}
}
