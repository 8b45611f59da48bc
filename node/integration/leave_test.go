package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/event"
	"weir/spec/ident"
)

// TestLeavingLeaderSwallowsNoPublish tells a stream's leader to leave while the other servers keep forwarding publishes to it, and ends it
// as soon as it reports that it has left. By then another server leads, and every publish is stored and acknowledged once.
func TestLeavingLeaderSwallowsNoPublish(t *testing.T) {
	const client, ticksMax = ident.Conn(900), 10
	c := newCluster(t, 3)
	c.create("S", 3)
	name := c.leaderOf("S")
	leader := int(name[1] - '1')
	others := []int{(leader + 1) % 3, (leader + 2) % 3}
	for _, i := range others {
		c.request(i, "$JS.API.INFO", "") // connects the client
	}
	rounds := 0
	publish := func() {
		rounds++
		for _, i := range others {
			c.rigs[i].pub(client, "S", fmt.Sprint("_INBOX.q.n", i), "x")
		}
	}

	publish()
	leaving := c.rigs[leader]
	leaving.node.Step(event.Input{Kind: event.Leave})
	for c.run(1); !leaving.node.Engine().Left(leaving.now); c.run(1) {
		if rounds == ticksMax {
			t.Fatalf("%s has not left after %d ticks", name, ticksMax)
		}
		publish()
	}
	publish() // would be lost with the process, if it were still sent there
	c.kill(leader)

	for _, i := range others {
		if got := c.rigs[i].read(client); strings.Count(got, fmt.Sprintf("MSG _INBOX.q.n%d ", i)) != rounds ||
			strings.Contains(got, `"error"`) || strings.Contains(got, "HMSG") {
			t.Errorf("%d publishes through n%d got %q", rounds, i+1, got)
		}
	}
	c.expect(others[0], "$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`"messages":%d,`, rounds*len(others)))
}

func TestLeavingServerWaitsForAnswersAndNotForTime(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	leaving := c.rigs[c.leaderOf("S")[1]-'1']
	leaving.node.Step(event.Input{Kind: event.LameDuck}) // gives up its leaderships
	c.run(5)

	leaving.node.Step(event.Input{Kind: event.Leave})
	if leaving.node.Engine().Left(leaving.now) {
		t.Error("it has left before the others have answered")
	}
	c.settle()
	if !leaving.node.Engine().Left(leaving.now) {
		t.Error("it has not left although the others have answered")
	}
}
