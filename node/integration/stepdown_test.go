package integration

import (
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/transport/peerwire"
)

// askToStepDown asks for the leadership to move to a server, or to any if successor is negative.
func (f *failover) askToStepDown(successor int) {
	body := ""
	if successor >= 0 {
		body = `{"placement":{"preferred":"n` + itoa(successor+1) + `"}}`
	}
	f.pub("$JS.API.STREAM.LEADER.STEPDOWN.S", "in.reply", body)
}

// expectStepDown checks that the client has got exactly one answer, which contains want.
func (f *failover) expectStepDown(want string) {
	f.t.Helper()
	if got := f.received(); len(got) != 1 || !strings.Contains(got[0], want) {
		f.t.Fatalf("the step-down is answered with %q, want %q", got, want)
	}
}

// stopAtQuorumCheck lets time pass until the leader has checked its quorum, after which Raft counts no follower as active. Their responses
// are lost until f.drops is changed.
func (f *failover) stopAtQuorumCheck() {
	f.t.Helper()
	isResponse := func(_, to int, frame *peerwire.Frame) bool {
		return to == f.leader && (frame.Kind == peerwire.Beat || frame.Kind == peerwire.Raft)
	}
	leader, follower := f.rigs[f.leader].replica(meta.FirstGroup), f.rigs[f.origin].replica(meta.FirstGroup)
	for range engine.ElectionTicksDefault {
		f.drops = nil
		f.store("keeps the followers active")
		f.drops = isResponse
		f.run(1)
		if progress, leads := leader.Progress(follower.ID()); leads && !progress.Active {
			return
		}
	}
	f.t.Fatal("the leader has not checked its quorum")
}

func TestStepDownWaitsOutTheQuorumCheck(t *testing.T) {
	f := newFailover(t, 3, "")
	f.stopAtQuorumCheck()
	f.askToStepDown(-1)

	f.drops = nil
	f.run(2)
	f.expectStepDown(`"success":true`)
}

func TestStepDownWaitsForTheNamedSuccessor(t *testing.T) {
	for _, c := range []struct {
		name, want  string
		silentTicks int
	}{
		{name: "it answers last", silentTicks: 1, want: `"success":true`},
		{name: "it stays silent", silentTicks: 6, want: "no replacement peer connected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFailover(t, 3, "")
			successor := f.bystander()
			f.stopAtQuorumCheck()
			isResponse := f.drops
			f.drops = func(from, to int, frame *peerwire.Frame) bool {
				return from == successor && isResponse(from, to, frame)
			}
			f.askToStepDown(successor)
			f.run(c.silentTicks)

			f.drops = nil
			f.run(3)
			f.expectStepDown(c.want)
		})
	}
}

// With read_lease, a replica takes no part in elections just after its start. That must not hold for an election that the leader asks for.
func TestStepDownToReplicasThatHaveJustStarted(t *testing.T) {
	f := &failover{cluster: newClusterOf(t, 5, func(c *engine.Config) { c.JetStream.ReadLease = true })}
	f.create("S", 5)
	f.run(20)
	f.findLeader()
	f.origin = f.leader
	f.connectClient()

	// The successor needs the vote of another replica that has just started.
	for i := range f.rigs {
		if i != f.leader {
			f.kill(i)
			f.restart(i)
		}
	}
	f.store("reaches all replicas")
	f.run(2)

	successor := f.bystander()
	f.askToStepDown(successor)
	f.run(2)
	if !f.rigs[successor].replica(meta.FirstGroup).Serving() {
		t.Fatal("the successor does not lead")
	}
	f.run(20) // the answer waits for the catalog, which may have lost its leader
	f.expectStepDown(`"success":true`)
}
