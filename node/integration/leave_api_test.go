package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// catalogFailover is a failover whose leader is that of the catalog.
func catalogFailover(t *testing.T) *failover {
	t.Helper()
	f := newFailover(t, 3, "")
	f.leader = slices.IndexFunc(f.rigs, func(r *rig) bool { return r.replica(meta.Group).Serving() })
	if f.origin == f.leader {
		f.origin = f.bystander()
		f.connectClient()
	}
	return f
}

func (f *failover) expectAnswer(want string) {
	f.t.Helper()
	if got := f.received(); len(got) != 1 || !strings.Contains(got[0], want) {
		f.t.Fatalf("the client got %q, want an answer with %s", got, want)
	}
}

// TestStoppingServerAnswersACreationThatAwaitsItsLeader stops the catalog's leader after it has committed a new stream, whose election
// takes a while. No other server knows of the request.
func TestStoppingServerAnswersACreationThatAwaitsItsLeader(t *testing.T) {
	f := catalogFailover(t)
	stopping := f.rigs[f.leader]
	f.mute = meta.FirstGroup + 1
	f.pub("$JS.API.STREAM.CREATE.T", "in.create", `{"name":"T","num_replicas":3}`)

	stopping.node.Step(event.Input{Kind: event.Leave})
	f.run(3)
	f.expectReceived()
	if engine := stopping.node.Engine(); engine.Left(stopping.now) || engine.Answered() {
		t.Fatalf("left: %v, answered: %v; want neither before the creation is answered", engine.Left(stopping.now), engine.Answered())
	}

	f.mute = 0
	for ticks := 0; !stopping.node.Engine().Left(stopping.now); ticks++ {
		if ticks == 40 {
			t.Fatal("it has not left although the stream can elect a leader")
		}
		f.run(1)
	}
	f.kill(f.leader)
	f.expectAnswer(`"did_create":true`)
}

// TestStoppingServerAnswersRequestsThatAwaitOtherServers loses the first queries of requests that need the answers of other servers.
func TestStoppingServerAnswersRequestsThatAwaitOtherServers(t *testing.T) {
	for _, request := range []struct{ name, subject, body, want string }{
		{name: "update", subject: "$JS.API.STREAM.UPDATE.S", body: `{"name":"S","num_replicas":3,"max_msgs":7}`, want: "stream_update_response"},
		{name: "deletion", subject: "$JS.API.STREAM.DELETE.S", want: "stream_delete_response"},
	} {
		t.Run(request.name, func(t *testing.T) {
			f := catalogFailover(t)
			stopping := f.rigs[f.leader]
			f.drops = func(from, _ int, frame *peerwire.Frame) bool { return from == f.leader && frame.Kind == peerwire.Ask }
			f.pub(request.subject, "in.reply", request.body)
			f.expectReceived()
			f.drops = nil

			stopping.node.Step(event.Input{Kind: event.Leave})
			stopping.node.Step(event.Input{Kind: event.Shutdown})
			for ticks := 0; !stopping.node.Engine().Answered(); ticks++ {
				if ticks == 100 {
					t.Fatal("it still waits after the timeouts of its queries")
				}
				f.run(1)
			}
			f.kill(f.leader)
			f.expectAnswer(request.want)
		})
	}
}

func TestAnsweredRequestsDoNotDelayAStop(t *testing.T) {
	f := catalogFailover(t)
	f.create("T", 3)
	f.expect(f.leader, "$JS.API.STREAM.LEADER.STEPDOWN.T", "", `"success":true`)
	f.expect(f.leader, "$JS.API.STREAM.LIST", "", `"total":2`)
	f.expect(f.leader, "$JS.API.STREAM.DELETE.T", "", `"success":true`)

	for i, r := range f.rigs {
		if !r.node.Engine().Answered() {
			t.Errorf("n%d would wait although every request is answered", i+1)
		}
	}
}

// TestAnswerGoesRoundTheStoppingServerOfItsClient moves a client whose creation is under way. Its first server keeps no copy of that
// request, and so exits without waiting for the answer.
func TestAnswerGoesRoundTheStoppingServerOfItsClient(t *testing.T) {
	f := catalogFailover(t)
	f.mute = meta.FirstGroup + 1
	f.pub("$JS.API.STREAM.CREATE.T", "in.create", `{"name":"T","num_replicas":3}`)

	stopping := f.origin
	f.rigs[stopping].node.Step(event.Input{Kind: event.Leave})
	f.rigs[stopping].node.Step(event.Input{Kind: event.Shutdown})
	f.origin = f.bystander()
	f.rigs[f.origin].open(failoverClient+1, `"headers":true`)
	f.rigs[f.origin].send(failoverClient+1, "SUB in.create 1\r\n")
	f.run(2)

	f.mute = 0
	f.drops = func(_, to int, frame *peerwire.Frame) bool { return to == stopping && frame.Kind == peerwire.Reply }
	f.run(40)
	if got := f.rigs[f.origin].read(failoverClient + 1); !strings.Contains(got, `"did_create":true`) {
		t.Errorf("the client got %q", got)
	}
}

func TestNewStreamsAvoidAStoppingServer(t *testing.T) {
	for stopping := range 3 {
		c := newCluster(t, 3)
		c.run(20)
		c.rigs[stopping].node.Step(event.Input{Kind: event.Leave})
		c.settle()

		// A stream with three replicas needs that server, and still gets it.
		for i, replicas := range []int{2, 2, 1, 1, 3} {
			c.create(fmt.Sprint("S", i), replicas)
			c.run(2)
			placed := c.rigs[stopping].replica(meta.FirstGroup+ident.Group(i)) != nil
			if placed != (replicas == 3) {
				t.Errorf("stream %d with %d replicas is on the stopping n%d: %v", i, replicas, stopping+1, placed)
			}
		}
	}
}

func TestStoppingServerDoesNotGetANewStreamRefused(t *testing.T) {
	c := newCluster(t, 2)
	c.run(20)
	c.rigs[1].node.Step(event.Input{Kind: event.Leave})
	c.settle()
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":2}`, `"did_create":true`)
}

// A deletion is answered once a majority knows of it. Its query to a frozen server stays open for seconds, but nobody waits for that.
func TestAnsweredDeletionDoesNotDelayAStopBesideAFrozenServer(t *testing.T) {
	f := catalogFailover(t)
	stopping := f.rigs[f.leader].node.Engine()
	f.down[f.bystander()] = true
	f.run(30)
	if !stopping.Answered() {
		t.Fatal("it would wait although there has been no request")
	}

	f.expect(f.leader, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	if !stopping.Answered() {
		t.Error("it would wait although the deletion is answered")
	}
}
