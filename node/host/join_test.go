package host

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/transport/wire"
)

// Clients publish to a memory stream, which holds nothing back for group commit, while the lock is taken. One step makes one entry.
func TestWaitingClientsShareAStep(t *testing.T) {
	h := newHost(t, t.TempDir())
	defer func() { _ = h.Shutdown() }()
	ask := func(c *talker, subject, body string) string {
		c.say(fmt.Sprintf("PUB %s answer %d\r\n%s\r\n", subject, len(body), body))
		_, _, answer := c.next()
		return answer
	}
	admin := talk(t, h, "SUB answer 1\r\n")
	ask(admin, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
	clients := make([]*talker, 8)
	for i := range clients {
		clients[i] = talk(t, h, fmt.Sprintf("SUB ack.%d 1\r\n", i))
	}

	s := schedule{t: t, host: h}
	h.View(func(*engine.Engine, event.Time) {
		for i, c := range clients {
			c.say(fmt.Sprintf("PONG\r\nPUB S ack.%d 0\r\n\r\n", i)) // a leading PUB would try the fast path first
			s.await("the input to join", func() bool {
				h.joining.mu.Lock()
				defer h.joining.mu.Unlock()
				return h.joining.open != nil && len(h.joining.open.inputs) == i+1
			})
		}
	})

	times := map[string]bool{}
	for i, c := range clients {
		seq := fmt.Sprintf(`"seq":%d`, i+1)
		if _, _, ack := c.next(); !strings.Contains(ack, seq) {
			t.Errorf("client %d gets %s", i, ack)
		}
		_, stamp, found := strings.Cut(ask(admin, "$JS.API.STREAM.MSG.GET.S", "{"+seq+"}"), `"time"`)
		if !found {
			t.Fatalf("message %d is not stored", i+1)
		}
		times[stamp] = true
	}
	if len(times) != 1 {
		t.Errorf("the messages have the timestamps of %d entries", len(times))
	}
}

func TestJoinedStepsAreBounded(t *testing.T) {
	for _, half := range [][]wire.Op{make([]wire.Op, sharedOpsMax/2), {{Payload: make([]byte, joinedBytesMax/2)}}} {
		var j joining
		for i := range 5 {
			if _, first := j.add(&event.Input{Ops: half}); first != (i%2 == 0) {
				t.Errorf("input %d of %d operations opens a step: %v", i, len(half), first)
			}
		}
	}
}
