package integration

import (
	"testing"

	"weir/model/jsapi"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/wire"
)

// A pull request outlives the server through which it was made, if its worker subscribes to the same inbox at another server.

// moveWorker connects the client to the third server, and returns the server that it has left.
func (f *failover) moveWorker() (left int) {
	left, f.origin = f.origin, f.bystander()
	f.connectClient()
	return left
}

// The restarted server has a route to the leader before it has one to the worker's new server.
func TestDeliveryDoesNotPassThroughARestartedServer(t *testing.T) {
	f := newFailover(t, 3, "")
	f.pull(`{"batch":2}`)
	left := f.moveWorker()
	f.kill(left)
	f.store("a")

	f.rigs[left].restart()
	f.down[left] = false
	f.connect(left, f.leader)
	f.store("b")

	f.expectReceived("a", "b")
}

// A server that has nothing left to wait for exits. The leader learns of that only later, and what it sends there meanwhile is lost.
func TestDeliveryDoesNotPassThroughAServerThatMayExit(t *testing.T) {
	f := newFailover(t, 3, "")
	f.pull(`{"batch":2}`)
	stopping := f.rigs[f.origin]
	stopping.node.Step(event.Input{Kind: event.Leave})
	f.run(5)
	left := f.moveWorker()
	stopping.node.Step(event.Input{Kind: event.Closed, Conn: failoverClient, Reason: wire.ServerShutdown})
	f.store("a")

	stopping.node.Step(event.Input{Kind: event.Shutdown})
	f.settle()
	if !stopping.node.Engine().Answered() {
		t.Fatal("the server waits although nothing is under way")
	}
	f.down[left] = true
	f.store("b")

	f.expectReceived("a", "b")
}

// The barrier shows that nothing more is on its way only if the leader has learned of the shutdown before it answers.
func TestStoppingServerSaysSoBeforeItsBarrier(t *testing.T) {
	f := newFailover(t, 3, "")
	stopping := f.rigs[f.origin]
	stopping.node.Step(event.Input{Kind: event.Leave})
	f.run(5)

	var first peerwire.Kind
	f.drops = func(from, to int, frame *peerwire.Frame) bool {
		relevant := frame.Kind == peerwire.Join || frame.Kind == peerwire.Ask
		if from == f.origin && to == f.leader && relevant && first == 0 {
			first = frame.Kind
		}
		return false
	}
	stopping.node.Step(event.Input{Kind: event.Shutdown})
	f.settle()

	if first != peerwire.Join {
		t.Errorf("the leader first gets a frame of kind %v, want %v", first, peerwire.Join)
	}
}

// An earlier release does not say which process it is. It needs the deliveries, because it counts them for the next leader.
func TestDeliveryPassesThroughAServerOfAnEarlierRelease(t *testing.T) {
	f := newFailover(t, 3, "")
	f.pull(`{"batch":1}`)
	hello := f.rigs[f.origin].node.Engine().Hello()
	hello.Boot = 0
	join := peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Join, Payload: jsapi.AppendJSON(nil, &hello)})
	f.rigs[f.leader].node.Step(event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + f.origin), Frames: join})

	f.store("a")
	f.expectReceived("a")
	f.killLeader()
	f.store("b")

	f.expectReceived()
}
