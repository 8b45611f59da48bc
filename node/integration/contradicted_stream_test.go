package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/stream"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// TestStreamIsJudgedByTheMajority corrupts a stream's in-memory state on its leader or on a follower. The other two replicas keep serving;
// the diverged one is replaced and reaches the same state.
func TestStreamIsJudgedByTheMajority(t *testing.T) {
	for _, who := range []string{"leader", "follower"} {
		t.Run(who, func(t *testing.T) {
			c := newClusterOf(t, 3, func(config *engine.Config) { config.Cluster.DigestEvery = 16 })
			c.create("S", 3)
			var lines []string
			for i, r := range c.rigs {
				r.logged = func(line event.LogLine) { lines = append(lines, fmt.Sprintf("n%d: %s", i+1, line.Text)) }
			}
			stored := func() bool {
				reply := c.request(0, "S", "x")
				return strings.Contains(reply, `"seq":`) && !strings.Contains(reply, `"error":`) // an error has the sequence 0
			}
			publish := func(n int) {
				for range n {
					for attempt := 0; !stored(); attempt++ {
						if attempt == 3 {
							t.Fatalf("the stream takes no messages:\n%s", strings.Join(lines, "\n"))
						}
					}
				}
			}
			publish(10)
			wrong := int(c.leaderOf("S")[1] - '1')
			if who == "follower" {
				wrong = (wrong + 1) % 3
			}
			group := ident.Group(16)
			before := c.rigs[wrong].replica(group)
			before.Machine().(*stream.Machine).Spoil()
			publish(60)
			c.run(100)
			publish(60)
			text := strings.Join(lines, "\n")
			if !strings.Contains(text, fmt.Sprintf("n%d: The replica of stream '$G > S' on this server is stopped: its state at entry", wrong+1)) ||
				strings.Count(text, "is stopped") != 1 {
				t.Errorf("the log says\n%s", text)
			}
			if after := c.rigs[wrong].replica(group); after == nil || after.ID() == before.ID() {
				t.Errorf("the wrong replica %d was not replaced", before.ID())
			}
			c.run(100)
			want := c.rigs[0].replica(group).Machine()
			for i, r := range c.rigs {
				if got := r.replica(group).Machine(); got.Applied() != want.Applied() || got.Digest() != want.Digest() {
					t.Errorf("server %d has digest %x at %d, the first %x at %d", i+1, got.Digest(), got.Applied(), want.Digest(), want.Applied())
				}
				if got := r.health(); got != healthy {
					t.Errorf("health of server %d: %s", i+1, got)
				}
			}
		})
	}
}
