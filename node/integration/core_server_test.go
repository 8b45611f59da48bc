package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
)

// TestServerWithoutJetStreamKeepsTheOrderOfPublishes delays a publish on its way to a leader that steps down meanwhile. The next one must not
// reach the new leader first.
func TestServerWithoutJetStreamKeepsTheOrderOfPublishes(t *testing.T) {
	const core = 3
	c := newCluster(t, core)
	c.add(func(config *engine.Config) { config.JetStream = engine.JetStream{} })
	for i := range core {
		c.connect(core, i)
	}
	c.create("S", 3)
	c.request(core, "S", "first")
	old := 0
	for !c.rigs[old].replica(16).IsLeader() {
		old++
	}

	r, send := c.rigs[core], c.rigs[core].peers
	var delayed []event.PeerOut
	r.peers = func(out []event.PeerOut) {
		for i, o := range out {
			if o.To == c.rigs[old].config.Server {
				delayed = append(delayed, o)
			} else {
				send(out[i : i+1])
			}
		}
	}
	r.pub(requestConn, "S", "_INBOX.q.2", "second")
	c.request(old, "$JS.API.STREAM.LEADER.STEPDOWN.S", "")
	r.pub(requestConn, "S", "_INBOX.q.3", "third")
	c.settle()
	r.peers = send
	send(delayed)
	c.run(2)
	got := r.read(requestConn)
	for _, n := range []string{"2", "3"} {
		if !strings.Contains(got, "_INBOX.q."+n+" 1 22\r\n"+`{"stream":"S","seq":`+n+"}") {
			t.Errorf("publish %s: %q", n, got)
		}
	}
}

func TestOrderedConsumerStaysDeletedThroughAServerWithoutJetStream(t *testing.T) {
	const core = 3
	for creator := 1; creator <= 2; creator++ { // counted from the leader
		l := newLockstep(t, core, "")
		l.add(func(config *engine.Config) { config.JetStream = engine.JetStream{} })
		for i := range core {
			l.connect(core, i)
		}
		reader := l.caller((l.leader + creator) % core)
		reader.ask(createC, reader.watcher(""), `"created"`)
		l.expect(core, deleteC, "", `"success":true`)

		l.kill(l.leader)
		l.run(10)
		l.expect(core, infoC, "", "consumer not found")
	}
}
