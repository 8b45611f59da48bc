package rivals

import (
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// CutOffRow lets one rival read from a leader that the others have replaced. Such a leader finds out within moments, and other faults
// would spoil the timing. So the row is an epilogue, which has the cluster to itself.
var CutOffRow = scenario.Row{
	Name: "cut-off-rivals", PerMille: 400, Epilogue: true,
	Excludes: []scenario.Condition{scenario.SingleServer, scenario.Growth, scenario.Blackout, endsWeakened, (*plan.Plan).Faultless},
	Draw:     func(d *scenario.Draw) { drawRounds(d, len(kinds)) },
	Start:    func(e *scenario.Env) scenario.Running { return e.Run(func() { cutOffStory(e) }) },
}

// endsWeakened holds if the cluster ends without some of its first servers, or with full disks.
func endsWeakened(p *plan.Plan) bool {
	leaves := func(f plan.Fault) bool { return f.Kind == plan.FaultLeave }
	return p.Gone != 0 || p.Cluster.EndsAlone > 0 || p.LastByte != nil || slices.ContainsFunc(p.Faults, leaves)
}

func cutOffStory(e *scenario.Env) {
	s := begin(e, "CUT")
	for c, r := range s.rounds() {
		s.admin.Ensure(c.lastMessage(c.keys()[0]), messageNotFound) // waits for a leader
		s.round(c, r, func() { s.replaceLeader(c, r) })
	}
	s.end()
}

// replaceLeader separates the leader of a contest from the other servers, but not from its rival. It returns when the cut has healed.
func (s *story) replaceLeader(c *contest, r *keyed.Rand) {
	leader, term := s.World.Invariants.StreamLeader(c.stream)
	if term == 0 || leader >= s.Plan.Nodes {
		return
	}
	stranded := s.rivals[leader]
	others := slices.Delete(slices.Clone(s.rivals), leader, leader+1)

	// The pause leaves time for an election and a few writes. A leader that keeps running usually steps down before it is replaced.
	const writesMillis = 1_000
	electionMillis := s.Plan.Cluster.TickMillis * int64(s.Plan.Cluster.ElectionTicks)
	pauseMillis := 3*electionMillis + writesMillis
	cutMillis := pauseMillis + electionMillis
	healsAt := s.World.Now() + cutMillis*int64(time.Millisecond)
	s.World.Inject(plan.Fault{Kind: plan.FaultPartition, Nodes: 1 << leader, DurMillis: cutMillis, Hold: r.Chance(500)})
	if r.Chance(850) {
		s.World.Inject(plan.Fault{Kind: plan.FaultPause, Nodes: 1 << leader, DurMillis: pauseMillis})
	}

	// These turns meet the failover. A batch may be lost with the old leader, and its timeout must not hold up the story.
	s.Go(func() { s.compete(others, c) })

	// A read is answered once there is a new leader.
	concurrently(s, others, func(v *rival) { v.read(c, c.keys()[0]) })
	s.compete(others, c)

	// These requests wait for the old leader, and are the first that it sees after its pause.
	s.All(
		func() { concurrently(s, c.keys(), func(key string) { stranded.read(c, key) }) },
		func() { stranded.ask(scenario.API("STREAM.INFO."+c.stream, "")) },
		func() { stranded.glance(c) },
		func() { c.turn(stranded, c) },
	)
	s.SleepUntil(healsAt)
}
