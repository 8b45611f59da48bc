package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
)

// TestStreamsOfAnAccountSurviveATimeWithoutJetStream starts a server whose configuration omits an account or denies it JetStream, then
// restores it by a reload. All of the account's data is still there, also after the next restart.
func TestStreamsOfAnAccountSurviveATimeWithoutJetStream(t *testing.T) {
	unlimited := jsapi.Unlimited()
	with := []engine.Account{{Name: "A", JetStream: &unlimited}}
	for name, without := range map[string][]engine.Account{"no JetStream": {{Name: "A"}}, "no account": nil} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) {
				c.Accounts = with
				var err error
				if c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}}}); err != nil {
					t.Fatal(err)
				}
			})
			connect := func() {
				r.open(1, `"headers":true,"no_responders":true,"user":"a"`)
				r.send(1, "SUB in.> 1\r\n")
			}
			stored := func(want string) {
				t.Helper()
				r.read(1)
				r.pub(1, "$JS.API.STREAM.INFO.S", "in.x", "")
				if got := r.read(1); !strings.Contains(got, `"messages":`+want+`,`) {
					t.Errorf("the stream has %s, want %s messages", got, want)
				}
			}
			connect()
			r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s"]}`)
			for range 3 {
				r.pub(1, "s", "in.x", "x")
			}
			stored("3")
			r.config.Accounts = without
			r.restart()
			r.sleep(60e9) // other groups are written meanwhile
			r.node.Engine().SetAccounts(with, nil)
			r.settle()
			connect()
			stored("3")
			r.pub(1, "s", "in.x", "x")
			stored("4")
			r.config.Accounts = with
			r.restart()
			connect()
			stored("4")
		})
	}
}

// TestReplicaWithoutJetStreamKeepsItsPromises disables JetStream for a stream's account on one of four servers, and moves another replica
// meanwhile. Once JetStream is enabled again, the stopped replica still has everything it acknowledged.
func TestReplicaWithoutJetStreamKeepsItsPromises(t *testing.T) {
	c := newCluster(t, 4)
	c.create("S", 3)
	for range 5 {
		c.request(0, "S", "x")
	}
	var held []int // by the servers with a replica, the leader first
	for i, r := range c.rigs {
		if own := r.replica(16); own != nil && own.IsLeader() {
			held = append([]int{i}, held...)
		} else if own != nil {
			held = append(held, i)
		}
	}
	without, moves := held[1], held[2]
	before := c.rigs[without].replica(16)
	c.kill(without)
	c.rigs[without].config.Accounts = []engine.Account{{Name: "$G"}}
	c.restart(without)
	c.run(20)
	if got := c.rigs[without].replica(16); got != nil {
		t.Fatal("the replica runs without JetStream")
	}
	c.ask(held[0], "$JS.API.STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":"n%d"}`, moves+1), &struct{}{})
	c.run(100)
	unlimited := jsapi.Unlimited()
	c.rigs[without].node.Engine().SetAccounts([]engine.Account{{Name: "$G", JetStream: &unlimited}}, nil)
	after := c.rigs[without].replica(16)
	if after == nil || after.ID() != before.ID() || after.Commit() < 5 {
		t.Fatalf("the replica begins anew: %+v", after)
	}
	c.run(100)
	if got, want := after.Machine().Digest(), c.rigs[held[0]].replica(16).Machine().Digest(); got != want {
		t.Errorf("its state is %x, want %x", got, want)
	}
}

// TestReplicaWithoutJetStreamCanMoveAway moves a replica away from a server where its account has no JetStream: nothing of it is left there.
func TestReplicaWithoutJetStreamCanMoveAway(t *testing.T) {
	c := newCluster(t, 4)
	c.create("S", 3)
	c.request(0, "S", "x")
	leader := int(c.leaderOf("S")[1] - '1')
	without := (leader + 1) % 4
	for c.rigs[without].replica(16) == nil {
		without = (without + 1) % 4
	}
	c.kill(without)
	c.rigs[without].config.Accounts = []engine.Account{{Name: "$G"}}
	c.restart(without)
	c.run(20)
	dropped := false
	c.rigs[without].submitted = func(ops []event.Op) {
		dropped = dropped || slices.ContainsFunc(ops, func(op event.Op) bool { return op.Kind == event.Drop && op.Group == 16 })
	}
	c.ask(leader, "$JS.API.STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":"n%d"}`, without+1), &struct{}{})
	c.run(100)
	if !dropped {
		t.Error("its files are still there")
	}
}

// TestPublishersNeedNoReplicaOnTheirServer publishes through a server whose replica of the stream was stopped: the other replicas store the
// messages.
func TestPublishersNeedNoReplicaOnTheirServer(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Cluster.DigestEvery = 16 })
	c.create("S", 3)
	follower := int(c.leaderOf("S")[1]-'1'+1) % 3
	own := c.rigs[follower].replica(16)
	own.Machine().(*stream.Machine).Spoil()
	c.unaware = follower // so that no other replica takes its place
	for range 60 {
		if got := c.request(follower, "S", "x"); !strings.Contains(got, `"seq":`) || strings.Contains(got, `"error"`) {
			t.Fatalf("a publisher is told %q", got)
		}
	}
	if own.Broken() == nil {
		t.Error("the replica was not stopped")
	}
	c.request(0, "$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`)
	got := c.request(follower, "$JS.API.CONSUMER.MSG.NEXT.S.C", "")
	_, reply, _ := strings.Cut(got, "$JS.ACK.")
	reply, _, _ = strings.Cut(reply, " ")
	if got = c.request(follower, "$JS.ACK."+reply, "+ACK"); !strings.HasPrefix(got, "MSG") || strings.Contains(got, "503") {
		t.Errorf("an acknowledgement of %q is answered by %q", reply, got)
	}
}
