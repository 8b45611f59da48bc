//go:build unix

package main

import (
	"context"
	"os"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/node/embedded"
)

// runAlone kills a server, and gives it the data directory of one that has run without a cluster and got these streams.
func runAlone(ctx context.Context, t *testing.T, s *testbed.Server, streams ...string) {
	t.Helper()
	s.Kill()
	noError(t, os.RemoveAll(s.DataDir()))

	alone, err := embedded.Start(ctx, embedded.Options{StoreDir: s.DataDir()})
	noError(t, err)
	defer func() { noError(t, alone.Shutdown()) }()
	conn, err := nats.Connect(alone.ClientURL())
	noError(t, err)
	defer conn.Close()

	for _, name := range streams {
		_, err := conn.RequestWithContext(ctx, "$JS.API.STREAM.CREATE."+name, []byte(`{"name":"`+name+`"}`))
		noError(t, err)
	}
}

func TestServersThatRanAloneJoinUnlessTheyHaveStreams(t *testing.T) {
	ctx, c, _ := startTestbed(t, 3)
	for _, s := range c.Servers {
		runAlone(ctx, t, s)
	}
	noError(t, c.StartAll())
	noError(t, c.AwaitHealthy(ctx))

	stray := c.Servers[2]
	runAlone(ctx, t, stray, "S")
	noError(t, stray.Start())
	awaitUnhealthy(ctx, t, stray, "/healthz?js-server-only=true", "another catalog")
	noError(t, stray.Get(ctx, "/healthz?js-enabled-only=true", &struct{}{}))
	noError(t, c.Servers[0].AwaitHealthy(ctx))
}
