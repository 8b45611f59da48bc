// Package rivals lets clients on different servers compete for the same leases, counters and accounts, and watch them, while leaders change.
//
// A server that ignores a condition, or reads without a majority, looks correct to a client that is alone, because nobody else changes what
// that client knows. These scenarios supply the other clients. They check no answer themselves: the histories of their streams are
// recorded, and must be linearizable.
package rivals

import (
	"fmt"
	"iter"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
)

// Row lets the rivals compete under the faults of the seed, and through step-downs.
var Row = scenario.Row{
	Name: "rivals", PerMille: 300,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw:     draw,
	Start:    func(e *scenario.Env) scenario.Running { return e.Run(func() { sharedStory(e) }) },
}

// fewestRivals compete even on a single server.
const fewestRivals = 3

func draw(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	drawRounds(d, r.Between(len(kinds), 2*len(kinds)))
	d.EveryMillis = p.HealMillis / int64(2*len(d.Steps)) // the rounds take time too

	// Some watches have to read from the disk, unless another scenario depends on these sizes or writes megabytes.
	if p.LastByte == nil && p.Bounds == nil && r.Chance(300) {
		p.Node.CacheBytes, p.Node.CheckpointBytes, p.Node.BlockBytes = 1, 2<<10, 4<<10
	}
}

// drawRounds draws the options of the streams, and a step for each round. The contests take turns. The remainder of a step selects its
// contest, so that the choice survives shrinking.
func drawRounds(d *scenario.Draw, rounds int) {
	r := d.Rand
	d.Values["history"] = keyed.Pick[int64](r, 1, 3)
	d.Values["marker_seconds"] = keyed.Pick[int64](r, 0, 3600)

	first := r.Below(len(kinds))
	for i := range rounds {
		d.Steps = append(d.Steps, uint64(r.Below(1<<24)*len(kinds)+first+i))
	}
}

func sharedStory(e *scenario.Env) {
	s := begin(e, "RIVAL")
	movesLeaders := e.Plan.Nodes > 1 && len(e.Plan.Faults) > 1 // plans that isolate one fault stay as they are
	for c, r := range s.rounds() {
		s.round(c, r, func() {
			if movesLeaders && r.Chance(500) {
				s.Go(func() { keyed.Pick(r, s.rivals...).ask(scenario.API("STREAM.LEADER.STEPDOWN."+c.stream, "")) })
			}
		})
	}
	s.end()
}

type story struct {
	*scenario.Env
	admin    scenario.Client
	contests []*contest
	rivals   []*rival
	// serial is the last number that unique has returned.
	serial int
}

// begin connects the rivals, and creates streams whose names contain a tag.
func begin(e *scenario.Env, tag string) *story {
	s := &story{Env: e, admin: e.Connect("")}
	servers := max(e.Plan.Nodes, 1)
	for i := range max(servers, fewestRivals) {
		s.rivals = append(s.rivals, &rival{story: s, client: e.ConnectTo(i%servers, ""), name: fmt.Sprint("rival", i)})
	}
	for _, k := range kinds {
		s.contests = append(s.contests, newContest(k, tag))
	}
	concurrently(s, s.contests, func(c *contest) { s.admin.Ensure(c.creation(e)) })
	return s
}

// end reads all keys once the faults are over, so that the histories show what has become of the last writes.
func (s *story) end() {
	s.admin.AwaitSteady()
	for _, c := range s.contests {
		deleteWatches(s.admin, c)
		for _, key := range c.keys() {
			s.admin.Ensure(c.lastMessage(key), messageNotFound)
		}
	}
}

// rounds yields the contest and the draws of each step.
func (s *story) rounds() iter.Seq2[*contest, *keyed.Rand] {
	return func(yield func(*contest, *keyed.Rand) bool) {
		steps := s.Steps
		for r := range s.PacedSteps() {
			if !yield(s.contests[steps[0]%uint64(len(kinds))], r) {
				return
			}
			steps = steps[1:]
		}
	}
}

// round lets the rivals compete before and after a change of the leader, while one of them watches.
func (s *story) round(c *contest, r *keyed.Rand, changeLeader func()) {
	for _, v := range s.rivals {
		v.rand = keyed.Key(r.Uint64()).Rand(v.name)
	}

	s.compete(s.rivals, c)
	stopWatching := keyed.Pick(r, s.rivals...).watch(c)
	changeLeader()
	s.compete(s.rivals, c)
	stopWatching()

	// A watch of a stream at rest has only one right outcome.
	keyed.Pick(r, s.rivals...).glance(c)
}

// compete lets some rivals take a turn or two, all at the same time.
func (s *story) compete(rivals []*rival, c *contest) {
	concurrently(s, rivals, func(v *rival) {
		for range v.rand.Between(1, 2) {
			c.turn(v, c)
		}
	})
}

// unique returns a new number, by which a history tells one write from all others.
func (s *story) unique() int {
	s.serial++
	return s.serial
}

// concurrently runs a task for each item, and waits for all of them.
func concurrently[T any](tasks scenario.Tasks, items []T, script func(T)) {
	var scripts []func()
	for _, item := range items {
		scripts = append(scripts, func() { script(item) })
	}
	tasks.All(scripts...)
}
