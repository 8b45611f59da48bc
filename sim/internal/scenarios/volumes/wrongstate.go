package volumes

import (
	"slices"
	"strings"
	"time"

	"weir/model/stream"
	"weir/node/monitor"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// WrongStateRow is the scenario in which the leader of a stream alone drops messages, and a follower then needs a snapshot. The wrong state
// must not spread. All replicas end with all messages, and a replica that is outvoted is quarantined.
var WrongStateRow = scenario.Row{
	Name: "wrong-state", PerMille: 12, Nodes: 3, Alone: true, Start: startWrongState,
	UnderFaults: scenario.UnderFaults{Span: 5 * time.Second, Progress: []string{sites.NoProgress}},
	Draw:        func(d *scenario.Draw) { d.Values["lagging"] = int64(d.Rand.Below(2)) },
}

const (
	wrongStream = "WRONG"
	// scrubTime lets the scrub come to every block, and the repair finish.
	scrubTime = 90 * time.Second
)

// startWrongState makes a the wrong leader, b the intact follower through which clients publish, and c the follower that needs a snapshot.
func startWrongState(e *scenario.Env) scenario.Running {
	r := &run{shortLogs: true}
	r.startCluster(e)
	r.put("CREATE", wrongStream, 3)
	r.publish(wrongStream, wrongStream)
	r.a, _ = r.site.Invariants.StreamLeader(wrongStream)
	r.b = (r.a + r.rand.Between(1, 2)) % 3
	r.c = 3 - r.a - r.b
	if r.Failed() {
		return r.Report()
	}

	lagging := e.Values["lagging"] != 0
	if lagging {
		r.lagBehindWrongLeader()
	} else {
		r.rotBehindWrongLeader()
	}
	whole := func() bool { return r.hasAll(r.a) && r.hasAll(r.b) && r.hasAll(r.c) }
	if !r.Await(scrubTime, whole) {
		r.Fail("wrong-state-stays", "of %d messages, the replicas have %d, %d and %d", len(r.acked),
			r.stored(0, wrongStream), r.stored(1, wrongStream), r.stored(2, wrongStream))
	}

	r.judge(wrongStream)
	// A server that the operator has stopped falls behind, and can get a snapshot before anybody has outvoted it.
	if !lagging && len(r.site.SetAside(r.a)) == 0 {
		r.Fail("not-quarantined", "%s has replaced a replica because of its digest, and has not kept its data", name(r.a))
	}
	return r.Report()
}

// misleadLeader makes the leader lose all messages but two, and saves that in a checkpoint.
func (r *run) misleadLeader() {
	mend := r.site.DropOldMessages(r.a, wrongStream, 2)
	r.publish(wrongStream)
	mend()
	r.publish(wrongStream, wrongStream, wrongStream, wrongStream)
}

// rotBehindWrongLeader damages a block of a follower. That follower still has the right state in memory, and so can outvote the leader.
func (r *run) rotBehindWrongLeader() {
	r.misleadLeader()
	r.spoil(r.c, r.acked[0])

	busy := r.rand.Chance(500)
	for end := r.Now() + scrubTime; busy && r.Now() < end && !r.Failed() && len(r.site.SetAside(r.a)) == 0; {
		r.publish(wrongStream)
	}
}

// lagBehindWrongLeader lets a follower fall behind. One replica then stands against one, so the leader must leave the choice to an operator.
func (r *run) lagBehindWrongLeader() {
	r.site.SwitchOff(r.c)
	r.Sleep(6 * time.Second) // the leader stops keeping entries for it
	r.misleadLeader()
	r.publish(wrongStream, wrongStream, wrongStream, wrongStream)
	r.switchOn(r.c)

	undecided := func(p monitor.Problem) bool { return strings.Contains(p.What, "no majority agrees") }
	for end := r.Now() + 20*time.Second; !r.Failed() && !r.hasAll(r.c) && !slices.ContainsFunc(r.site.Problems(), undecided); {
		if r.Sleep(time.Second); r.Now() > end {
			r.Fail("wrong-state-spreads", "nobody is told of a wrong leader, and %s has %d of %d messages", name(r.c),
				r.stored(r.c, wrongStream), len(r.acked))
		}
	}

	r.site.SwitchOff(r.a)
	r.Expect("the follower to catch up from the intact replica", func() bool { return r.hasAll(r.c) })
	r.switchOn(r.a)
}

// stored returns how many messages the replica of a stream on a server has.
func (r *run) stored(server int, name string) int {
	if own := r.site.Invariants.Replica(server, name); own != nil {
		return int(own.Machine().(*stream.Machine).State().Msgs)
	}
	return 0
}

func (r *run) hasAll(server int) bool { return r.stored(server, wrongStream) == len(r.acked) }
