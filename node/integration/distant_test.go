package integration

import (
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// runDistant is run for servers whose frames take a whole tick to reach each other.
func (c *cluster) runDistant(ticks int) {
	for range ticks {
		arriving := c.queue
		c.queue = nil
		for i, r := range c.rigs {
			r.now.Mono += engine.TickNanosDefault
			r.now.Wall += engine.TickNanosDefault
			if c.down[i] {
				continue
			}

			for _, q := range arriving {
				if q.to == i && !c.down[q.from] {
					r.node.Step(event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + q.from), Frames: q.frames})
				}
			}
			r.node.Step(event.Input{Kind: event.Woke})
			r.settle()
		}
	}
}

// moveApart begins new sessions, in which no ping has had a quick answer.
func (c *cluster) moveApart() {
	for i, r := range c.rigs {
		for j, other := range c.rigs {
			if i != j {
				hello := other.node.Engine().Hello()
				r.node.Step(event.Input{Kind: event.PeerDown, Peer: hello.ID})
				r.node.Step(event.Input{Kind: event.PeerUp, Peer: hello.ID, Hello: &hello})
			}
		}
	}
	c.runDistant(40)
}

func TestDistantServersElectALeaderInOneTerm(t *testing.T) {
	c := newCluster(t, 3)
	c.moveApart()
	leaderAndTerm := func() (leader int, term uint64) {
		t.Helper()
		for i, r := range c.rigs {
			if own := r.replica(meta.FirstGroup); !c.down[i] && own != nil && own.Serving() {
				return i, own.Term()
			}
		}
		t.Fatal("the stream has no leader")
		return 0, 0
	}

	c.rigs[0].open(1, `"headers":true`)
	c.rigs[0].pub(1, "$JS.API.STREAM.CREATE.S", "r", `{"name":"S","num_replicas":3}`)
	c.runDistant(25)
	leader, first := leaderAndTerm()
	if first > 2 {
		t.Errorf("the first leader has term %d", first)
	}

	c.down[leader] = true
	for i, r := range c.rigs {
		if i != leader {
			r.node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + leader)})
		}
	}
	c.runDistant(8) // the pre-vote, the vote and the first entry take six
	if _, second := leaderAndTerm(); second != first+1 {
		t.Errorf("the next leader has term %d, after %d", second, first)
	}
}
