package weirtest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

// The message takes a second of virtual time for each link that it crosses.
func TestThinLinkSlowsClientsAndRoutes(t *testing.T) {
	defer weirtest.DropTimers()
	for servers, links := range map[int]time.Duration{1: 1, 3: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := newScene(t, weirtest.Start(t, weirtest.Servers(servers), weirtest.Seed(1), weirtest.InSeries), servers)
			s.stream(jetstream.StreamConfig{})
			conn := value(nats.Connect(s.URL(s.Leader("S")), s.Options()...))
			defer conn.Close()
			atLeader := value(jetstream.New(conn))
			publish := func() time.Duration {
				began := time.Now()
				value(atLeader.Publish(t.Context(), "S", make([]byte, 250_000)))
				return time.Since(began).Round(time.Second)
			}

			s.ThinLink(2_000_000, 10*time.Millisecond)
			s.equal(publish(), links*time.Second)
			s.Heal()
			s.equal(publish(), time.Duration(0))
		})
	}
}
