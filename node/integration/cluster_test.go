package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/event"
	"weir/transport/peerwire"
)

func TestThreeServersFoundOneCatalogAndReplicateAStream(t *testing.T) {
	c := newCluster(t, 3)
	for i, r := range c.rigs {
		if h := r.node.Engine().Hello(); h.Catalog != 101 {
			t.Fatalf("server %d has catalog %d", i, h.Catalog)
		}
	}
	got := c.request(1, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"num_replicas":3,"storage":"file","retention":"limits","discard":"old"}`)
	if !strings.Contains(got, `"did_create":true`) {
		t.Fatalf("create: %s", got)
	}
	for i := range c.rigs {
		if got := c.request(i, fmt.Sprintf("s.%d", i), "hello"); !strings.Contains(got, fmt.Sprintf(`"seq":%d`, i+1)) {
			t.Fatalf("publish through %d: %s", i, got)
		}
	}
	for i := range c.rigs {
		if got := c.request(i, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, `"messages":3`) {
			t.Fatalf("info through %d: %s", i, got)
		}
	}
	for i := range c.rigs {
		c.kill(i)
		c.run(40)
		j := (i + 1) % 3
		if got := c.request(j, "s.x", "hello"); !strings.Contains(got, `"seq":`) {
			t.Fatalf("publish through %d without %d: %s", j, i, got)
		}
		c.rigs[i].forgetRequestConn()
		c.restart(i)
		c.run(40)
	}
	if got := c.request(0, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, `"messages":6`) {
		t.Fatalf("info: %s", got)
	}
}

func TestSessionEndsWithTheFirstFrameThatIsNone(t *testing.T) {
	c := newCluster(t, 2)
	r := c.rigs[0]
	var closed bool
	r.peers = func(out []event.PeerOut) {
		for _, o := range out {
			closed = closed || o.Close && o.To == 102
		}
	}
	whole := peerwire.Append(nil, &peerwire.Frame{
		Kind: peerwire.Interest, Account: []byte("$G"), Subject: []byte("after"), Interest: peerwire.InterestState{Count: 1},
	})
	broken := peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Ping, Token: 7})
	broken[len(broken)-1] ^= 1
	r.node.Step(event.Input{Kind: event.FromPeer, Peer: 102, Frames: append(broken, whole...)})
	if !closed {
		t.Fatal("the session goes on behind a damaged frame")
	}
	r.node.Step(event.Input{Kind: event.FromPeer, Peer: 102, Frames: whole})
	r.open(1, `"headers":true,"no_responders":true`)
	r.send(1, "SUB answers 1\r\n")
	r.pub(1, "after", "answers", "")
	if got := r.read(1); !strings.Contains(got, "503") {
		t.Fatalf("what came behind the damaged frame counts: %q", got)
	}
}

func TestLeadershipComesBackToAServerThatWasAway(t *testing.T) {
	c := newCluster(t, 3)
	const streams = 6
	for i := range streams {
		body := fmt.Sprintf(`{"name":"S%d","subjects":["s%d"],"num_replicas":3,"storage":"file","retention":"limits","discard":"old"}`, i, i)
		if got := c.request(0, fmt.Sprintf("$JS.API.STREAM.CREATE.S%d", i), body); !strings.Contains(got, `"did_create":true`) {
			t.Fatalf("create: %s", got)
		}
	}
	led := func(server string) (n int) {
		for i := range streams {
			if strings.Contains(c.request(1, fmt.Sprintf("$JS.API.STREAM.INFO.S%d", i), ""), `"leader":"`+server+`"`) {
				n++
			}
		}
		return n
	}
	before := led("n1")
	if before == 0 {
		t.Fatal("a server leads nothing of what was placed evenly")
	}
	c.kill(0)
	c.run(40)
	c.rigs[0].forgetRequestConn()
	c.restart(0)
	c.run(40)
	if got := led("n1"); got != 0 {
		t.Fatalf("the server leads %d streams as soon as it is back", got)
	}
	c.run(1500)
	if got := led("n1"); got == 0 {
		t.Fatal("the server leads nothing long after it is back")
	}
}

// TestStaleCatalogLeaderAdmitsNoServer: a stream's leader has an outdated placement. It must not add members on servers that may already
// have been told to remove their replicas.
func TestStaleCatalogLeaderAdmitsNoServer(t *testing.T) {
	c := newCluster(t, 3)
	body := func(name string, replicas int) string {
		return fmt.Sprintf(`{"name":%q,"subjects":[%q],"num_replicas":%d,"storage":"file","retention":"limits","discard":"old"}`, name, name, replicas)
	}
	leader, name := 0, ""
	for i := range 6 {
		s := fmt.Sprintf("S%d", i)
		got := c.request(0, "$JS.API.STREAM.CREATE."+s, body(s, 1))
		if at := strings.Index(got, `"leader":"n`); at >= 0 && got[at+len(`"leader":"n`)] != '1' {
			leader, name = int(got[at+len(`"leader":"n`)]-'1'), s
		}
	}
	if name == "" {
		t.Fatal("all streams are on the server that leads the catalog")
	}
	c.run(10)
	r := c.rigs[0]
	r.pub(requestConn, "$JS.API.STREAM.UPDATE."+name, "_INBOX.q.2", body(name, 3))
	c.settle() // all servers know the new placement, but no tick has passed to act on it
	c.unaware = leader
	r.pub(requestConn, "$JS.API.STREAM.UPDATE."+name, "_INBOX.q.3", body(name, 1))
	c.settle()
	c.run(100)
	for group, n := range c.members(leader) {
		if n != 1 {
			t.Fatalf("group %d has %d members at a leader that does not know the newest catalog", group, n)
		}
	}
	c.unaware = -1
	c.run(100)
	if got := c.request(leader, name, "hello"); !strings.Contains(got, `"seq":1`) {
		t.Fatalf("publish: %s", got)
	}
}
