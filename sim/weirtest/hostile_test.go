package weirtest_test

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/hostile"
)

var hostileSeeds = flag.Int("hostile", 1, "seeds of TestClusterOutlivesHostileClient")

// attacker is a client that keeps to no rules.
type attacker struct {
	t     *testing.T
	c     *weirtest.Cluster
	conns [3]net.Conn
}

func (a *attacker) dial(server int) net.Conn {
	var o nats.Options
	for _, set := range a.c.Options() {
		if err := set(&o); err != nil {
			a.t.Fatal(err)
		}
	}
	conn, err := o.CustomDialer.Dial("tcp", a.c.URL(server)[len("nats://"):])
	if err != nil {
		return nil // the server is down
	}
	a.t.Cleanup(func() { _ = conn.Close() })
	go func() { _, _ = io.Copy(io.Discard, conn) }()
	return conn
}

// do carries out an operation at a server, on a connection that is still good or a new one.
func (a *attacker) do(server int, o *hostile.Operation) {
	if o.Stranger {
		if conn := a.dial(server); conn != nil {
			_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
			_, _ = conn.Write(o.Bytes)
		}
		return
	}
	if a.conns[server] == nil {
		if a.conns[server] = a.dial(server); a.conns[server] == nil {
			return
		}
		_, _ = fmt.Fprintf(a.conns[server], "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB %s 1\r\n", hostile.Inbox)
	}
	conn := a.conns[server]
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	if _, err := conn.Write(o.Bytes); err != nil {
		_ = conn.Close()
		a.conns[server] = nil
	}
}

// TestClusterOutlivesHostileClient lets a client attack a cluster while leaders fail. Another client's stream must keep working.
func TestClusterOutlivesHostileClient(t *testing.T) {
	weirtest.Simulate(t, *hostileSeeds, func(t *testing.T, c *weirtest.Cluster) {
		js, err := jetstream.New(c.Connect())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "V", Subjects: []string{"v"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
		var seed uint64
		_, _ = fmt.Sscanf(t.Name(), "TestClusterOutlivesHostileClient/seed=%d", &seed)
		random := rand.New(rand.NewPCG(seed, 0))
		generator := hostile.New(random, hostile.Limits{ListMax: 100, PayloadBytes: 16 << 10, LineBytes: 4096})
		a := &attacker{t: t, c: c}
		for i := range 250 {
			o := generator.Next()
			a.do(random.IntN(3), &o)
			if random.IntN(3) == 0 {
				time.Sleep(time.Duration(random.Int64N(3e8)))
			}
			if i%50 == 49 {
				gone := c.KillLeader("V")
				a.do((gone+1)%3, &o)
				time.Sleep(time.Second)
				c.PowerOn(gone)
			}
			if i%10 == 9 {
				if _, err := js.Publish(t.Context(), "v", nil); err != nil {
					t.Fatalf("after operation %d (%s): %v", i, o.Name, err)
				}
			}
		}
	}, weirtest.Servers(3))
}
