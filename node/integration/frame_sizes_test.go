package integration

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/jetstream"
	"weir/spec/ident"
	"weir/spec/soak"
	"weir/transport/peerwire"
	"weir/transport/wire"
)

// frameFramingMax is more than the bytes that servers add to what a client sends. Sizes are drawn from that far around a bound.
const frameFramingMax = 256

// sessionQueueBytes is how much package tcp queues for a server that has not begun to read.
const sessionQueueBytes = 128 << 20

// filling is a way for a client to fill frames between servers. Its function makes about size bytes travel between the two servers of
// a cluster, and checks that they arrive or are refused with an error.
type filling struct {
	name  string
	bound int
	fill  func(c *cluster, size int)
}

var fillings = []filling{
	{"payload", peerwire.FrameBytesMax, func(c *cluster, size int) { c.carry(wire.Op{Payload: make([]byte, size)}) }},
	{"header", peerwire.FrameBytesMax, func(c *cluster, size int) {
		const begin, end = "NATS/1.0\r\nA: ", "\r\n\r\n"
		block := bytes.Repeat([]byte("h"), size)
		copy(block, begin)
		copy(block[size-len(end):], end)
		c.carry(wire.Op{Header: block})
	}},
	{"names of queue groups", peerwire.FrameBytesMax, func(c *cluster, size int) { c.carryToGroups(size/(64<<10), size) }},
	{"number of queue groups", peerwire.QueuesMax, func(c *cluster, count int) { c.carryToGroups(count, 8*count) }},
	{"publish at the leader", peerwire.FrameBytesMax, func(c *cluster, size int) { c.storeLarge(2, 0, size) }},
	{"forwarded publish", peerwire.FrameBytesMax, func(c *cluster, size int) { c.storeLarge(1, 1, size) }},
	// The size is mirrored at the bound, so that the first seed draws a message that is accepted.
	{"replicated entry", jetstream.StoredBytesMax, func(c *cluster, size int) { c.storeLarge(2, 1, 2*jetstream.StoredBytesMax-size) }},
	{"API response", peerwire.FrameBytesMax, func(c *cluster, size int) {
		leader := c.storeLarge(1, 0, size/4*3) // the response has it in base64
		if got := c.request(1-leader, "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`); len(got) < size && !strings.Contains(got, `"err_code"`) {
			c.t.Errorf("the response has %d bytes: %.200q", len(got), got)
		}
	}},
}

// TestSizesAroundTheBoundsOfFrames draws a size near its bound for everything that clients can put into frames. No server may panic, end
// a session or overrun the queue of a new one. The bounds are the real ones, which makes a case slow: only one is drawn for each filling,
// from above the bound, unless FRAME_SEEDS asks for more. Odd seeds draw from below.
func TestSizesAroundTheBoundsOfFrames(t *testing.T) {
	soak.Only(t, soak.Cost)
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // a higher GOGC would multiply this large heap
	seeds, _ := strconv.Atoi(os.Getenv("FRAME_SEEDS"))
	for seed := range max(seeds, 1) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		for _, f := range fillings {
			size := f.bound + 1 + random.IntN(frameFramingMax) - seed%2*frameFramingMax
			t.Run(fmt.Sprintf("%s/%d", f.name, size), func(t *testing.T) {
				c := newClusterOf(t, 2, func(config *engine.Config) {
					l := &config.Limits
					l.ControlLineBytes, l.PayloadBytes, l.PendingBytes = 128<<10, 2*peerwire.FrameBytesMax, 4*peerwire.FrameBytesMax
				})
				largest := c.watchSessions()
				f.fill(c, size)
				c.kill(0)
				c.rigs[0].node.Step(event.Input{Kind: event.PeerDown, Peer: 102})
				c.down[0], *largest = false, 0
				c.connect(0, 1)
				if *largest > sessionQueueBytes {
					t.Errorf("a new session gets %d bytes at once", *largest)
				}
				c.run(40)
				for i := range c.rigs {
					c.expect(i, "$JS.API.INFO", "", `"streams":`)
				}
			})
		}
	}
}

// watchSessions fails the test if a server ends a session. The result tracks the most bytes that one step has sent.
func (c *cluster) watchSessions() (largest *int) {
	largest = new(int)
	for _, r := range c.rigs {
		pass := r.peers
		r.peers = func(out []event.PeerOut) {
			sum := 0
			for _, o := range out {
				if sum += len(o.Frames); o.Close {
					c.t.Errorf("the session with server %d is ended", o.To)
				}
			}
			*largest = max(*largest, sum)
			pass(out)
		}
	}
	return largest
}

// operate bypasses the parser, which would copy the payload.
func (r *rig) operate(id ident.Conn, ops ...wire.Op) {
	r.node.Step(event.Input{Kind: event.Ops, Conn: id, Ops: ops})
	r.settle()
}

// across subscribes on the second server, publishes the message on the first, and returns what the subscriber receives.
func (c *cluster) across(subscriptions []wire.Op, message wire.Op) string {
	for _, r := range c.rigs {
		r.open(1, `"headers":true`)
	}
	c.rigs[1].operate(1, subscriptions...)
	c.run(5)
	message.Kind, message.Subject = wire.KindPub, []byte("to")
	c.rigs[0].operate(1, message)
	c.run(100) // a large fanout takes several steps
	return c.rigs[1].read(1)
}

func (c *cluster) carry(message wire.Op) {
	got := c.across([]wire.Op{{Kind: wire.KindSub, Subject: []byte("to"), Sid: []byte("1")}}, message)
	if want := len(message.Header) + len(message.Payload); len(got) < want {
		c.t.Errorf("%d of %d bytes arrive: %.200q", len(got), want, got)
	}
}

// carryToGroups sends a message to count queue groups whose names have size bytes in all.
func (c *cluster) carryToGroups(count, size int) {
	var subscriptions []wire.Op
	for i := range count {
		sid, name := strconv.Itoa(i), bytes.Repeat([]byte("q"), size/(count-i))
		copy(name, sid)
		size -= len(name)
		subscriptions = append(subscriptions, wire.Op{Kind: wire.KindSub, Subject: []byte("to"), Queue: name, Sid: []byte(sid)})
	}
	if got := strings.Count(c.across(subscriptions, wire.Op{}), "MSG to "); got != count {
		c.t.Errorf("%d of %d queue groups get the message", got, count)
	}
}

// storeLarge creates a memory stream and publishes to it, at its leader if away is 0 and at the other server if it is 1. It returns
// the leader.
func (c *cluster) storeLarge(replicas, away, size int) (leader int) {
	c.expect(0, "$JS.API.STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","storage":"memory","num_replicas":%d}`, replicas), `"did_create":true`)
	leader = int(c.leaderOf("S")[1] - '1')
	got := c.exchange(leader^away, func(r *rig, id ident.Conn) {
		r.operate(id, wire.Op{Kind: wire.KindPub, Subject: []byte("S"), Reply: []byte("_INBOX.q.1"), Payload: make([]byte, size)})
	})
	want := `"seq":1}`
	if len("S")+size > jetstream.StoredBytesMax {
		want = `"err_code":10054`
	}
	if !strings.Contains(got, want) {
		c.t.Errorf("want %s, got %.200q", want, got)
	}
	return leader
}
