package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/engine"
	"weir/transport/peerwire"
)

// newCheckpointingFailover has four servers that take checkpoints often. The client's server has no replica.
func newCheckpointingFailover(t *testing.T, version rules.Version) *failover {
	t.Helper()
	return newFailoverOn(newClusterOf(t, 4, func(config *engine.Config) {
		config.JetStream.CheckpointBytes = 1 << 10
		config.HoldVersion = version
	}), "")
}

// restartFollowers stores one message, and has the followers load a checkpoint that covers all publishes so far.
func (f *failover) restartFollowers() {
	f.t.Helper()
	covered := f.rigs[f.leader].replica(meta.FirstGroup).Applied().Index
	f.expect(f.leader, "S", strings.Repeat("x", 4<<10), `"seq"`)
	f.run(20)
	for i, r := range f.rigs {
		if i == f.leader || i == f.origin {
			continue
		}
		f.kill(i)
		f.restart(i)
		f.run(10)
		if loaded := r.replica(meta.FirstGroup).Machine().(*stream.Machine).Loaded(); loaded < covered {
			f.t.Fatalf("server %d has loaded a checkpoint at %d, before %d", i, loaded, covered)
		}
	}
}

func pubAck(seq int) string { return fmt.Sprintf(`{"stream":"S","seq":%d}`, seq) }

func TestResultOfAPublishSurvivesInACheckpoint(t *testing.T) {
	f := newCheckpointingFailover(t, rules.Latest)
	f.lose(peerwire.Response, peerwire.Answer)
	f.pub("S", "in.1", "stored")
	f.restartFollowers()
	f.lose(peerwire.Response, peerwire.Answer, peerwire.Publish)
	f.pub("S", "in.2", "lost")
	f.killLeader()

	f.expectReceived(pubAck(1), pubAck(3))
}

// A checkpoint of version 9 has no results, so the next leader cannot tell whether the publish is stored.
func TestPublishWithAnUnknownOutcomeIsNeitherRepeatedNorRefused(t *testing.T) {
	f := newCheckpointingFailover(t, rules.V9)
	f.lose(peerwire.Response, peerwire.Answer)
	f.pub("S", "in.1", "a")
	f.restartFollowers()
	f.killLeader()

	f.pub("S", "in.2", "b")
	f.expectReceived(pubAck(3))
}

func TestRestartedLeaderAppliesARepeatedAckUnlessItsConsumerMayHaveBeenReset(t *testing.T) {
	for _, test := range []struct {
		name        string
		version     rules.Version
		reset       bool
		wantPending int
	}{
		{name: "no reset", version: rules.Latest},
		{name: "a reset in the checkpoint", version: rules.Latest, reset: true, wantPending: 1},
		{name: "a reset in a checkpoint of version 9", version: rules.V9, reset: true, wantPending: 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newCheckpointingFailover(t, test.version)
			f.store("a")
			f.pull(`{"batch":1}`)
			f.expectReceived("a")

			f.lose(peerwire.Request, peerwire.Answer)
			f.pub(f.ackSubjects[0], "", "")
			if test.reset {
				f.expect(f.leader, "$JS.API.CONSUMER.RESET.S.W", `{"seq":1}`, `"reset_seq":1`)
				f.expect(f.leader, "$JS.API.CONSUMER.MSG.NEXT.S.W", "1", "$JS.ACK.S.W.1.1.1.")
			}
			f.restartFollowers()
			f.killLeader()

			if pending := f.consumerInfo().NumAckPending; pending != test.wantPending {
				t.Errorf("%d deliveries are pending, want %d", pending, test.wantPending)
			}
		})
	}
}

// finalizeUpgrade lets the running servers go on to the latest version.
func (f *failover) finalizeUpgrade() {
	f.t.Helper()
	for _, r := range f.rigs {
		r.config.HoldVersion = 0
		r.node.Engine().SetHoldVersion(0)
	}
	f.run(20)
	if version := f.rigs[f.leader].replica(meta.FirstGroup).Machine().(*stream.Machine).Version(); version != rules.Latest {
		f.t.Fatalf("the stream has version %d", version)
	}
}

// The client's server has never heard how far the log has got, and the replicas lack the results from before the upgrade.
func TestFirstPublishThroughAServerWithoutAReplicaIsRepeatedAfterAnUpgrade(t *testing.T) {
	f := newCheckpointingFailover(t, rules.V9)
	f.restartFollowers()
	f.finalizeUpgrade()

	f.lose(peerwire.Publish)
	f.pub("S", "in.1", "a")
	f.killLeader()
	f.expectReceived(pubAck(2))
}

func TestResultsFromBeforeTheUpgradeAreKept(t *testing.T) {
	f := newCheckpointingFailover(t, rules.V9)
	f.lose(peerwire.Response, peerwire.Answer)
	f.pub("S", "in.1", "a")
	f.finalizeUpgrade()
	f.restartFollowers()
	f.killLeader()
	f.expectReceived(pubAck(1))
}

func TestDeepPipelineOfRefusedPublishesIsAnsweredInFull(t *testing.T) {
	const publishes = 6000
	f := newFailover(t, 3, "")
	f.lose(peerwire.Response)
	const header = "NATS/1.0\r\nNats-Expected-Last-Sequence: 7\r\n\r\n"
	hundred := strings.Repeat(fmt.Sprintf("HPUB S in.1 %d %[1]d\r\n%s\r\n", len(header), header), 100)
	for range publishes / 100 {
		f.rigs[f.origin].send(failoverClient, hundred)
		f.settle()
	}
	f.expectReceived()
	f.killLeader()

	if refusals := strings.Count(strings.Join(f.received(), "\n"), "wrong last sequence"); refusals != publishes {
		t.Errorf("%d of %d publishes have got their result", refusals, publishes)
	}
}
