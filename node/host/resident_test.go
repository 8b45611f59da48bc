package host

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/internal/step"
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
			s.awaitQueued(smallLane, i+1)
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

// queued returns the number of inputs in a lane.
func (h *Host) queued(l inputLane) int {
	h.resident.queue.mu.Lock()
	defer h.resident.queue.mu.Unlock()
	return len(h.resident.queue.lanes[l])
}

func (s *schedule) awaitQueued(l inputLane, n int) {
	s.t.Helper()
	s.await(fmt.Sprintf("%d inputs in lane %v", n, l), func() bool { return s.host.queued(l) == n })
}

// whileBusy runs do while the engine is locked, and a goroutine is waiting to run the next step of the queue.
func (s *schedule) whileBusy(do func()) {
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	go s.host.resident.timerFired()
	s.await("the queue to be served", s.host.resident.queue.served.Load)
	do()
}

// bulkPublishes is a batch for stream S that is too large to share a step with another one.
var bulkPublishes = "PONG\r\n" + strings.Repeat(pubOf("S", "", ""), longWeightMax/2)

// queueBulk makes each client of the fleet queue bulkPublishes.
func (f *fleet) queueBulk() {
	for _, c := range f.clients {
		c.say(bulkPublishes)
	}
	f.awaitQueued(bulkLane, len(f.clients))
}

func TestTheEndOfAConnectionFollowsItsQueuedInput(t *testing.T) {
	f := newFleet(t, fleetKind{messages: 1}, fleetSize)
	f.whileBusy(func() {
		f.queueBulk()
		for _, q := range f.host.resident.queue.lanes[bulkLane] {
			f.host.conns[q.inputs[0].Conn].Abandon(wire.WriteError)
		}
	})
	f.await("the clients to be closed", func() (closed bool) {
		f.host.View(func(*engine.Engine, event.Time) { closed = len(f.host.conns) == 1 })
		return closed
	})

	var ack struct{ Seq int }
	f.admin.say(pubOf("S", "answer", ""))
	_, _, answer := f.admin.next()
	f.must(json.Unmarshal([]byte(answer), &ack))
	if want := 2 + fleetSize*longWeightMax/2; ack.Seq != want {
		t.Errorf("the next publish gets the sequence %d instead of %d", ack.Seq, want)
	}
}

func TestSmallClientAndRouteOvertakeBulkPublishers(t *testing.T) {
	f := newFleet(t, fleetKind{messages: 1}, fleetSize)
	bulkAhead := make(chan int, 1)
	f.whileBusy(func() {
		f.queueBulk()
		f.admin.say("PONG\r\n" + pubOf("S", "answer", ""))
		go f.host.resident.passFrames(&event.Input{Kind: event.FromPeer}, func(*event.Input) bool {
			bulkAhead <- fleetSize - f.host.queued(bulkLane)
			return false
		})
		f.awaitQueued(smallLane, 1)
		f.awaitQueued(serverLane, 1)
	})

	var ack struct{ Seq int }
	_, _, answer := f.admin.next()
	f.must(json.Unmarshal([]byte(answer), &ack))
	if ahead := <-bulkAhead; ahead > 1 || ack.Seq < 2 || ack.Seq > 2+longWeightMax/2 {
		t.Errorf("the route has waited for %d batches, and the small client gets %s", ahead, answer)
	}
}

func TestTimerIsQueuedOnce(t *testing.T) {
	f := newFleet(t, fleetKind{messages: 1}, 0)
	f.whileBusy(func() {
		f.awaitQueued(timerLane, 1)
		for range 3 {
			f.host.resident.timerFired()
		}
		if n := f.host.queued(timerLane); n != 1 {
			t.Errorf("a request would wait for %d steps of the timer", n)
		}
	})
}

// A client writes until its socket is full, and hangs up. All that it has written arrives, and in order.
func TestQueuedClientIsNotReadAndLosesNothing(t *testing.T) {
	h := newHost(t, t.TempDir())
	defer func() { _ = h.Shutdown() }()
	s := schedule{t: t, host: h}
	subscriber, publisher := talk(t, h, "SUB s 1\r\n"), talk(t, h, "")

	const floodBytes = 32 << 20 // more than the buffers of the sockets
	padding, sent := strings.Repeat(" ", 16<<10), 0
	s.whileBusy(func() {
		publisher.say("PONG\r\n")
		s.awaitQueued(smallLane, 1)
		for ; sent*len(padding) < floodBytes; sent++ {
			s.must(publisher.conn.SetWriteDeadline(time.Now().Add(20 * time.Millisecond)))
			if _, err := io.WriteString(publisher.conn, "PONG\r\n"+pubOf("s", "", fmt.Sprint(sent, padding))); err != nil {
				break
			}
		}
		s.must(publisher.conn.Close())
		if n := h.queued(smallLane) + h.queued(mediumLane) + h.queued(bulkLane); n != 1 || sent*len(padding) >= floodBytes {
			t.Errorf("the connection has %d inputs in the queue, after %d messages", n, sent)
		}
	})

	for i := range sent {
		if _, _, payload := subscriber.next(); payload != fmt.Sprint(i, padding) {
			t.Fatalf("message %d of %d is %.10q", i, sent, payload)
		}
	}
	s.await("the publisher to be closed", func() bool { return len(h.clients()) == 1 })
}

func TestQueuedMessageCountsAgainstTheMemoryLimit(t *testing.T) {
	h := newHost(t, t.TempDir(), func(o *Options) { o.Node.Engine.MemoryBytes = 100 << 20 })
	defer func() { _ = h.Shutdown() }()
	s := schedule{t: t, host: h}
	c := talk(t, h, "SUB answer 1\r\n")
	c.say(pubOf("$JS.API.INFO", "answer", "")) // after this, the next message does not try the fast path
	c.next()

	const bytes = 1 << 20
	s.whileBusy(func() {
		c.say(pubOf("s", "", strings.Repeat("x", bytes)))
		s.awaitQueued(mediumLane, 1)
		if counted := h.incomingBytes(); counted < bytes {
			t.Errorf("%d bytes are counted", counted)
		}
	})
	s.await("the memory to be released", func() bool { return h.incomingBytes() == 0 })
}

func TestRestingAccountDoesNotHoldUpTheQueue(t *testing.T) {
	h := newHost(t, t.TempDir(), twoAccounts(t))
	s := schedule{t: t, host: h}
	greedy, other := talkAs(t, h, "greedy", ""), talkAs(t, h, "other", "")
	overspend(h)
	s.whileBusy(func() {
		for i, c := range []*talker{greedy, other} {
			c.say("PING\r\n")
			s.awaitQueued(smallLane, i+1)
		}
	})

	if line := other.line(); line != "PONG\r\n" {
		t.Errorf("the other account gets %q", line)
	}
	s.must(h.Shutdown())
	if rest, _ := io.ReadAll(greedy.lines); strings.Contains(string(rest), "PONG") {
		t.Errorf("the account that has to rest gets %q", rest)
	}
}

func TestShutdownEmptiesTheQueueWithoutSteppingIt(t *testing.T) {
	f := newFleet(t, fleetKind{messages: 1}, 4)
	subscriber := talk(t, f.host, "SUB S 1\r\n")
	f.whileBusy(func() {
		f.queueBulk()
		f.host.stopPhase.Store(uint32(step.Sealed))
	})
	f.await("the resident to end", func() bool { return !f.host.resident.queue.served.Load() })

	f.host.stopPhase.Store(0) // for an orderly end
	if n := subscriber.countUntilPong("S"); n > 0 {
		t.Errorf("%d messages have reached a sealed node", n)
	}
}
