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
)

// TestAccountThatUsedMuchWaitsWhileOthersAreServed puts an account an hour over its share of engine time. Its client's input is not
// processed, but that must not block the shutdown.
func TestAccountThatUsedMuchWaitsWhileOthersAreServed(t *testing.T) { usedMuch(t, false) }

// TestAccountsTakeTurnsAfterAReload is the same test on a server that started with a single account.
func TestAccountsTakeTurnsAfterAReload(t *testing.T) { usedMuch(t, true) }

func usedMuch(t *testing.T, reloaded bool) {
	accounts := []engine.Account{{Name: "GREEDY"}, {Name: "OTHER"}}
	h := newHost(t, t.TempDir(), func(o *Options) {
		c := &o.Node.Engine
		var err error
		if c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "greedy", Account: "GREEDY"}, {Name: "other", Account: "OTHER"}}}); err != nil {
			t.Fatal(err)
		}
		c.Accounts = accounts
		if reloaded {
			c.Accounts = accounts[:1]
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
	h.mu.Lock()
	now := (*clock)(h).Now().Mono
	h.turns.shares.Charge("OTHER", now+int64(time.Hour), 0)
	h.turns.shares.Charge("GREEDY", now, int64(time.Hour))
	h.mu.Unlock()
	ping()
	if err := h.Shutdown(); err != nil {
		t.Error(err)
	}
	rest, _ := io.ReadAll(conn) // what was sent and not read resets the connection
	if bytes.Contains(rest, []byte("PONG\r\n")) {
		t.Errorf("the server said %q", rest)
	}
}
