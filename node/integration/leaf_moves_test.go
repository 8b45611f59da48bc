package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// movingLeaf is a leaf node whose link moves between the servers of a hub with the stream S. Server 3 has no JetStream.
type movingLeaf struct {
	*cluster
	leader int
}

const (
	firstLink, nextLink    = ident.Conn(7), ident.Conn(8)
	serverWithoutJetStream = 3
)

func newMovingLeaf(t *testing.T) *movingLeaf {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Linked = true })
	c.add(func(config *engine.Config) {
		config.Linked = true
		config.JetStream = engine.JetStream{}
	})
	for i := range serverWithoutJetStream {
		c.connect(serverWithoutJetStream, i)
	}
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, "did_create")
	return &movingLeaf{cluster: c, leader: int(c.leaderOf("S")[1] - '1')}
}

func (l *movingLeaf) link(server int, id ident.Conn) *rig {
	r := l.rigs[server]
	r.openLeaf(id, `"headers":true,"cluster":"edge"`)
	r.send(id, "LS+ ack.*\r\n")
	l.settle()
	return r
}

// publishOver hands a server a publish of a link, and runs neither its disk nor its routes.
func publishOver(r *rig, link ident.Conn, reply string, bytes int) {
	op := wire.Op{Kind: wire.KindPub, Subject: []byte("S"), Reply: []byte(reply), Payload: make([]byte, bytes)}
	r.node.Step(event.Input{Kind: event.Ops, Conn: link, Ops: []wire.Op{op}})
}

// holdFrames delays what a server sends to the others, until the result is called.
func (l *movingLeaf) holdFrames(r *rig) (release func()) {
	send := r.peers
	var held []event.PeerOut
	r.peers = func(out []event.PeerOut) { held = append(held, out...) }
	return func() {
		r.peers = send
		send(held)
		l.run(5)
	}
}

func TestPubAckReturnsOnlyOverTheLeafLinkOfItsPublish(t *testing.T) {
	for _, first := range []string{"leader", "follower", "server without JetStream"} {
		for _, noticed := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, noticed %v", first, noticed), func(t *testing.T) {
				l := newMovingLeaf(t)
				servers := map[string]int{"leader": l.leader, "follower": (l.leader + 1) % 3, "server without JetStream": serverWithoutJetStream}
				old := l.link(servers[first], firstLink)
				publishOver(old, firstLink, "ack.before", 1)
				l.run(5)
				if got := old.read(firstLink); strings.Count(got, "MSG ack.before") != 1 || !strings.Contains(got, `"seq":1}`) {
					t.Fatalf("the first link gets %q", got)
				}

				next := l.link((l.leader+2)%3, nextLink)
				release := l.holdFrames(old)
				publishOver(old, firstLink, "ack.old", 1)
				if noticed {
					old.node.Step(event.Input{Kind: event.Closed, Conn: firstLink, Reason: wire.ReadError})
				}
				publishOver(next, nextLink, "ack.new", 1)
				l.settle()
				release()

				if got := next.read(nextLink); strings.Contains(got, "ack.old") || strings.Count(got, "MSG ack.new") != 1 {
					t.Errorf("the next link gets %q", got)
				}
				// The server cannot know which of two open links is the stale one.
				if got := old.read(firstLink); !noticed && strings.Count(got, "MSG ack.old") != 1 {
					t.Errorf("the first link gets %q", got)
				}
			})
		}
	}
}

func TestWaitingPublishesOfAClosedLeafLinkAreRefused(t *testing.T) {
	const chunks = 8
	l := newMovingLeaf(t)
	old := l.link((l.leader+1)%3, firstLink)
	next := l.link(l.leader, nextLink)
	release := l.holdFrames(old)
	for range chunks {
		publishOver(old, firstLink, "ack.old", uploadChunk)
	}
	publishOver(old, firstLink, "", 1) // its publisher could not be told
	old.node.Step(event.Input{Kind: event.Closed, Conn: firstLink, Reason: wire.ReadError})
	release()

	got := next.read(nextLink)
	refused := strings.Count(got, notStoredError)
	if refused == 0 || refused != strings.Count(got, "MSG ack.old") {
		t.Errorf("the next link gets %q", got)
	}
	l.expect(0, "$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`"messages":%d,`, chunks-refused+1))
}

func TestPublishOfALeafLinkFollowsTheLeader(t *testing.T) {
	for _, throughJetStream := range []bool{true, false} {
		l := newMovingLeaf(t)
		server := serverWithoutJetStream
		if throughJetStream {
			server = (l.leader + 1) % 3
		}
		r := l.link(server, firstLink)
		release := l.holdFrames(r)
		publishOver(r, firstLink, "ack.1", 1)
		stepDown := fmt.Sprintf(`{"placement":{"preferred":"n%d"}}`, (l.leader+2)%3+1)
		l.expect(l.leader, "$JS.API.STREAM.LEADER.STEPDOWN.S", stepDown, `"success":true`)
		release()

		if got := r.read(firstLink); strings.Count(got, "MSG ack.1 ") != 1 || !strings.Contains(got, `"seq":1}`) {
			t.Errorf("through server %d the link gets %q", server, got)
		}
	}
}
