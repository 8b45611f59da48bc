package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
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

// TestLeavingServerWaitsForTheElectionThatItsClientsNeed has a client publish to a stream whose election takes a while, as it does on slow
// disks. The server of the client must not leave with the message in its queue.
func TestLeavingServerWaitsForTheElectionThatItsClientsNeed(t *testing.T) {
	f := newFailover(t, 3, "")
	leaving := f.rigs[f.origin]
	f.mute = meta.FirstGroup
	f.kill(f.leader)
	f.pub("S", "in.ack", "x")

	leaving.node.Step(event.Input{Kind: event.Leave})
	f.run(2)
	if leaving.node.Engine().Left(leaving.now) {
		t.Error("it has left during the election, with a publish in its queue")
	}

	f.mute = 0
	f.run(30)
	f.expectReceived(`{"stream":"S","seq":1}`)
	if !leaving.node.Engine().Left(leaving.now) {
		t.Error("it has not left although the publish is acknowledged")
	}
}

func TestLeavingServerDoesNotWaitForAStreamWithoutQuorum(t *testing.T) {
	f := newFailover(t, 3, "")
	leaving := f.rigs[f.origin]
	f.kill(f.bystander())
	f.kill(f.leader)
	f.run(20)
	f.pub("$JS.API.STREAM.MSG.GET.S", "in.get", `{"seq":1}`)

	leaving.node.Step(event.Input{Kind: event.Leave})
	f.run(2)
	if engine := leaving.node.Engine(); !engine.Left(leaving.now) || !engine.Answered() {
		t.Errorf("left: %v, answered: %v; want both, because no leader can come", engine.Left(leaving.now), engine.Answered())
	}
}

// TestStoppingServerWaitsForTheAnswersThatPassThroughIt stops a server while a request of its client is with the leader. The answer returns
// through that server, and would be lost with it. A pull request has no answer that is due, so it holds nothing up.
func TestStoppingServerWaitsForTheAnswersThatPassThroughIt(t *testing.T) {
	for _, request := range []struct {
		name, subject, body string
		waits               bool
	}{
		{"publish", "S", "x", true},
		{"read", "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`, true},
		{"pull", "$JS.API.CONSUMER.MSG.NEXT.S.W", `{"batch":1,"expires":30000000000}`, false},
	} {
		t.Run(request.name, func(t *testing.T) {
			f := newFailover(t, 3, "")
			stopping := f.rigs[f.origin]
			stopping.node.Step(event.Input{Kind: event.Shutdown})
			f.settle() // the barriers of the shutdown return, so that only the request can hold the server up
			stopping.pub(failoverClient, request.subject, "in.reply", request.body)
			if waits := !stopping.node.Engine().Answered(); waits != request.waits {
				t.Errorf("waits for the leader: %v, want %v", waits, request.waits)
			}

			f.settle()
			if !stopping.node.Engine().Answered() {
				t.Error("it still waits although the leader has done its part")
			}
			if answered := len(f.received()) == 1; request.waits && !answered {
				t.Error("the client has no answer")
			}
		})
	}
}

// TestStoppingServerFlushesItsLastAnswer lets an answer pass through a stopping server. The client is usually on another server by then,
// and what is still on a route when the process exits can be lost.
func TestStoppingServerFlushesItsLastAnswer(t *testing.T) {
	f := newFailover(t, 3, "")
	stopping := f.rigs[f.origin]
	stopping.node.Step(event.Input{Kind: event.Leave})
	f.run(5)
	stopping.node.Step(event.Input{Kind: event.Shutdown})
	f.settle()
	if !stopping.node.Engine().Answered() {
		t.Fatal("it waits although nothing is under way")
	}

	bystander := f.bystander()
	f.drops = func(from, _ int, _ *peerwire.Frame) bool { return from == bystander }
	f.pub("$JS.API.STREAM.MSG.GET.S", "in.get", `{"seq":1}`)
	if got := f.received(); len(got) != 1 {
		t.Fatalf("the client got %q", got)
	}
	if stopping.node.Engine().Answered() {
		t.Error("it would exit before every server has confirmed what it was sent")
	}
}

// TestStoppingServerReleasesAHeldReply deletes a stream through a server whose catalog lags, so that the server holds the reply back.
func TestStoppingServerReleasesAHeldReply(t *testing.T) {
	f := newFailover(t, 3, "")
	for i, r := range f.rigs {
		if !r.replica(meta.Group).Serving() && i != f.origin {
			f.origin = i
			f.connectClient()
			break
		}
	}
	f.drops = func(_, to int, frame *peerwire.Frame) bool {
		return to == f.origin && (frame.Kind == peerwire.Raft || frame.Kind == peerwire.Beat)
	}
	f.pub("$JS.API.STREAM.DELETE.S", "in.delete", "")
	f.expectReceived()

	f.rigs[f.origin].node.Step(event.Input{Kind: event.Shutdown})
	if got := f.received(); len(got) != 1 || !strings.Contains(got[0], `"success":true`) {
		t.Errorf("the client got %q", got)
	}
}

func TestLastServerDoesNotWaitForTheCatalog(t *testing.T) {
	f := newFailover(t, 3, "")
	f.kill(f.bystander())
	f.kill(f.leader)
	f.run(20)
	f.pub("$JS.API.STREAM.DELETE.S", "in.delete", "")
	f.expectReceived()

	last := f.rigs[f.origin].node
	last.Step(event.Input{Kind: event.Shutdown})
	if !last.Engine().Answered() {
		t.Error("it waits for a leader that nobody can elect")
	}
}

func TestLeavingLeaderWaitsOutTheQuorumCheck(t *testing.T) {
	f := newFailover(t, 3, "")
	// The handover of the catalog would hold the server back too.
	if f.rigs[f.leader].replica(multiraft.CatalogID).IsLeader() {
		f.askToStepDown(f.bystander())
		f.run(3)
		f.expectStepDown(`"success":true`)
		f.findLeader()
	}
	leaving := f.rigs[f.leader]
	f.stopAtQuorumCheck()
	leaving.node.Step(event.Input{Kind: event.Leave})
	f.settle()
	if leaving.node.Engine().Left(leaving.now) {
		t.Fatal("it has left as the leader, although its followers are healthy")
	}

	f.drops = nil
	f.run(3)
	if !leaving.node.Engine().Left(leaving.now) || leaving.replica(meta.FirstGroup).IsLeader() {
		t.Error("it has not handed over although its followers have answered")
	}
}

func TestLeavingLeaderDoesNotWaitForFollowersThatAreGoneOrLeaving(t *testing.T) {
	f := newFailover(t, 3, "")
	leaving := f.rigs[f.leader]
	f.kill(f.bystander())
	f.rigs[f.origin].node.Step(event.Input{Kind: event.Leave})
	f.run(2)

	leaving.node.Step(event.Input{Kind: event.Leave})
	f.settle()
	if !leaving.node.Engine().Left(leaving.now) {
		t.Error("it has not left although nobody can take over")
	}
}
