package integration

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/model/stream"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

// The configurations of the consumer P, whose messages go to the failoverClient.
const (
	pushesAll  = `"ack_policy":"all","ack_wait":3600000000000,"deliver_subject":"pushed"`
	pullsAll   = `"ack_policy":"all","ack_wait":3600000000000`
	pushesNone = `"ack_policy":"none","deliver_subject":"pushed"`
	pullsNone  = `"ack_policy":"none"`
)

// startReader creates the consumer P of a stream. If that is a pull consumer, the client asks it for many messages.
func (f *failover) startReader(stream, config string) {
	f.t.Helper()
	request := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"P",%s}}`, stream, config)
	f.expect(f.origin, "$JS.API.CONSUMER.CREATE."+stream+".P", request, `"num_pending"`)
	if config == pullsAll || config == pullsNone {
		f.pub("$JS.API.CONSUMER.MSG.NEXT."+stream+".P", "in.pull", `{"batch":100}`)
	}
	f.run(1)
}

// listenToPushes subscribes the client to the deliver subject, for which a wildcard would not count.
func (f *failover) listenToPushes() {
	f.rigs[f.origin].send(failoverClient, "SUB pushed 2\r\n")
	f.settle()
}

func (f *failover) stepDownInOrder() {
	f.expect(f.origin, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`)
	f.finish()
	f.findLeader()
}

func TestOnlyAFailureRepeatsPendingMessages(t *testing.T) {
	for _, c := range []struct {
		name    string
		change  func(*failover)
		repeats bool
	}{
		{name: "crash", change: (*failover).killLeader, repeats: true},
		{name: "silence", change: (*failover).silenceLeader, repeats: true},
		{name: "step-downs", change: func(f *failover) { f.stepDownInOrder(); f.stepDownInOrder() }},
		{name: "crash of a follower", change: func(f *failover) { f.kill(f.bystander()); f.finish() }},
	} {
		for _, config := range []string{pushesAll, pullsAll} {
			t.Run(fmt.Sprintf("%s, pull %t", c.name, config == pullsAll), func(t *testing.T) {
				f := newFailoverOn(newCluster(t, 3), "")
				f.startReader("S", config)
				f.listenToPushes()
				f.store("a", "b", "c")
				f.expectReceived("a", "b", "c")
				f.pub(f.ackSubjects[0], "", "")
				f.run(2)

				c.change(f)
				f.store("d")
				if c.repeats {
					f.expectReceived("b", "c", "d")
				} else {
					f.expectReceived("d")
				}
			})
		}
	}
}

func TestLossOfTheReadersServerRepeatsPendingMessages(t *testing.T) {
	for _, config := range []string{pushesAll, pullsAll} {
		for _, stepsDown := range []bool{false, true} {
			f := newFailover(t, 3, "")
			f.startReader("S", config)
			f.listenToPushes()
			f.store("a", "b")
			f.expectReceived("a", "b")
			for stepsDown {
				f.stepDownInOrder()
				stepsDown = f.leader == f.origin
			}

			f.kill(f.origin)
			f.origin = f.leader
			f.connectClient()
			f.listenToPushes()
			if config == pullsAll {
				f.pub("$JS.API.CONSUMER.MSG.NEXT.S.P", "in.again", `{"batch":100}`)
			}
			f.store("c")
			f.run(2)
			f.expectReceived("a", "b", "c")
		}
	}
}

// The subscription at the silent leader outlasts the election, and the client connects to another server only afterwards.
func TestReaderOfASilentLeaderPassesOverNothing(t *testing.T) {
	f := newFailover(t, 3, "")
	f.rigs[f.origin].send(failoverClient, "SUB * 2\r\n") // this is no reader, although it gets the messages
	f.origin = f.leader
	f.connectClient()
	f.listenToPushes()
	f.startReader("S", pushesAll)
	f.store("a")
	f.expectReceived("a")

	f.silenceLeader()
	f.origin = (f.leader + 2) % len(f.rigs)
	f.store("b")
	f.connectClient()
	f.listenToPushes()
	f.store("c")
	f.run(2)
	f.expectReceived("a", "b", "c")
}

// The handover begins while a Deliver is in the log, and the reads of its messages never end.
func TestHandoverSkipsNoMessageThatIsBeingRead(t *testing.T) {
	for _, c := range []struct {
		name, stream, config string
	}{
		{name: "none", stream: "S", config: pushesNone},
		{name: "none on a mirror", stream: "M", config: pushesNone},
		{name: "all", stream: "S", config: pushesAll},
		{name: "all on a mirror", stream: "M", config: pushesAll},
	} {
		t.Run(c.name, func(t *testing.T) {
			const messages = 10
			f := newFailoverOn(newClusterOf(t, 3, func(config *engine.Config) {
				config.JetStream.CacheBytes, config.JetStream.BlockBytes = 1, 16<<10
			}), "")
			f.expect(f.origin, "$JS.API.STREAM.CREATE.M", `{"name":"M","num_replicas":3,"mirror":{"name":"S"}}`, `"config"`)
			for range messages {
				f.store(strings.Repeat("x", 64<<10))
			}
			f.run(20)
			f.startReader(c.stream, c.config)

			f.origin = int(f.leaderOf(c.stream)[1] - '1')
			leader := f.rigs[f.origin]
			leader.delays = func(done *event.Completion) bool { return done.Kind == event.Fetch }
			const reader = failoverClient + 1
			leader.open(reader, `"headers":true`)
			leader.send(reader, "SUB pushed 1\r\n")
			leader.node.Step(event.Input{Kind: event.Leave})
			f.run(20)

			if len(leader.delayed) == 0 {
				t.Fatal("the leader has read no message from its disk")
			}
			got := leader.read(reader)
			for seq := 1; seq <= messages; seq++ {
				if n := strings.Count(got, fmt.Sprintf(".P.1.%d.", seq)); n != 1 {
					t.Errorf("message %d has had %d first deliveries", seq, n)
				}
			}
			if n := strings.Count(got, "$JS.ACK."); n != messages {
				t.Errorf("the client has got %d deliveries, want %d", n, messages)
			}
		})
	}
}

// The followers commit a Deliver that the leader cannot apply, and so cannot send or take back before it hands the stream over.
func TestHandoverFromAStalledDiskSkipsNoMessage(t *testing.T) {
	for _, config := range []string{pushesAll, pushesNone} {
		f := newFailover(t, 3, "")
		f.store("a", "b")
		f.startReader("S", config)

		leader := f.rigs[f.leader]
		leader.delays = func(*event.Completion) bool { return true }
		f.listenToPushes()
		f.runUntil("the leader has made way", func() bool { return !leader.replica(meta.FirstGroup).IsLeader() })
		f.run(10)
		f.expectReceived("a", "b")
	}
}

func TestRepetitionAfterARestartIsCutIntoSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	for _, c := range []struct{ consumers, messages int }{{consumers: 1, messages: 40_000}, {consumers: 50, messages: 1000}} {
		r := newPendingRig(t, "", c.messages)
		r.fill(c.consumers, `"ack_policy":"all"`)
		r.roundsMax = 1 // the test makes the steps
		r.restart()

		queued := 0
		const unbounded = math.MaxUint32 // the replay of the log is one long step
		r.runWithin(unbounded, "", func() bool {
			own := r.replica(meta.FirstGroup)
			if own == nil {
				return false
			}
			r.machine = own.Machine().(*stream.Machine)
			before := queued
			queued = 0
			for _, state := range r.machine.Consumers() {
				queued += state.NumQueued()
			}
			if queued-before > consumerWorkMax {
				t.Fatalf("%d consumers: one step has queued %d messages", c.consumers, queued-before)
			}
			return queued == c.consumers*c.messages
		})
	}
}
