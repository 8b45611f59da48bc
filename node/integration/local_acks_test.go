package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/transport/peerwire"
)

// newLeadingFailover connects the client to the leader itself, and delivers the messages to it.
func newLeadingFailover(c *cluster, bodies ...string) *failover {
	c.t.Helper()
	f := newFailoverOn(c, "")
	f.origin = f.leader
	f.connectClient()
	f.store(bodies...)
	f.pull(itoa(len(bodies)))
	f.expectReceived(bodies...)
	return f
}

// depose has the other servers elect a leader while the isolated one does not run.
func (f *failover) depose() {
	f.silenceLeader()
	f.down[f.leader] = false
}

func TestAcksOfTheLeadersOwnClientsSurviveItsDeposition(t *testing.T) {
	filler := strings.Repeat("x", 1<<10)
	for _, snapshot := range []bool{false, true} {
		c := newClusterOf(t, 3, func(config *engine.Config) {
			config.JetStream.CheckpointBytes = 1 << 10
			config.Cluster.LogTailBytes = 1 << 10
		})
		f := newLeadingFailover(c, "a", "b", "c", "d", "e")
		before := f.rigs[f.leader].replica(meta.FirstGroup).Machine()
		f.isolate()
		f.pub(f.ackSubjects[0], "", "")
		f.pub(f.ackSubjects[1], "in.confirmed", "+ACK")
		f.pub(f.ackSubjects[2], "", "+TERM")
		f.pub(f.ackSubjects[3], "", "-NAK")
		f.pub(f.ackSubjects[4], "in.next", "+NXT")
		f.run(1)
		f.depose()
		if snapshot {
			f.kill(f.leader) // a leader keeps no entries for a follower without a session
			for range 30 {
				f.expect(f.bystander(), "S", filler, `"seq"`)
			}
			f.run(5)
			f.down[f.leader] = false
		}
		f.endSessions()
		f.rejoin()

		if installed := f.rigs[f.leader].replica(meta.FirstGroup).Machine() != before; installed != snapshot {
			t.Fatalf("the former leader has installed a snapshot: %t", installed)
		}

		// The +NXT and one more pull request get the refused message, and a new one if there is any.
		f.pull(`{"batch":1,"no_wait":true}`)
		got := f.received()
		slices.Sort(got)
		want, pending := []string{"", "404 No Messages", "d"}, 1
		if snapshot {
			want, pending = []string{"", "d", filler}, 2
		}
		if info := f.consumerInfo(); !slices.Equal(got, want) || info.AckFloor.Stream != 3 || info.NumAckPending != pending {
			t.Errorf("the ack floor is %d with %d pending, and the client got %.20q", info.AckFloor.Stream, info.NumAckPending, got)
		}
	}
}

// The followers have the entry, but the leader does not hear that.
func TestLocalAckThatTheNextLeaderCommitsIsConfirmedOnce(t *testing.T) {
	f := newLeadingFailover(newCluster(t, 3), "a")
	f.drops = func(_, to int, _ *peerwire.Frame) bool { return to == f.leader }
	f.pub(f.ackSubjects[0], "in.confirmed", "+ACK")
	f.expectReceived()
	f.isolate()
	f.depose()
	f.endSessions()
	f.rejoin()
	f.expectReceived("")
}

func TestRepeatedLocalAckLeavesLaterDeliveriesAlone(t *testing.T) {
	const next = "$JS.API.CONSUMER.MSG.NEXT.S.W"
	for _, c := range []struct {
		ack     string
		deliver func(f *failover)
	}{
		{"+ACK", func(f *failover) { f.expect(f.bystander(), "$JS.API.CONSUMER.RESET.S.W", `{"seq":1}`, `"reset_seq":1`) }},
		{"-NAK", func(f *failover) { f.expect(f.bystander(), f.ackSubjects[0], "-NAK", "") }},
		{"+TERM", func(f *failover) { f.expect(f.bystander(), f.ackSubjects[0], "-NAK", "") }},
	} {
		t.Run(c.ack, func(t *testing.T) {
			f := newLeadingFailover(newCluster(t, 3), "a")
			f.isolate()
			f.pub(f.ackSubjects[0], "", c.ack)
			f.run(1)
			f.depose()
			c.deliver(f)
			f.expect(f.bystander(), next, "1", "$JS.ACK.S.W.")
			f.endSessions()
			f.rejoin()

			f.pull(`{"batch":1,"no_wait":true}`)
			if got, pending := f.received(), f.consumerInfo().NumAckPending; pending != 1 || len(got) != 1 || got[0] == "a" {
				t.Errorf("%d deliveries are pending, and the client got %q", pending, got)
			}
		})
	}
}
