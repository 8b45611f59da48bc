package plan

// These methods rewrite a generated plan into a scenario that Generate gives only to a share of the seeds.

// Blackout makes the plan one in which servers sync at an interval, and all of them, or all but one, lose power at once. Nothing else goes
// wrong.
func (p *Plan) Blackout() { p.rewriter().makeBlackout() }

// FastClock makes the plan one in which the clock of one server steps by an hour, or is wrong from the beginning. That server leads the
// first stream then, and clients read what they have published. Of five servers another one may have a wrong clock too.
func (p *Plan) FastClock() { p.rewriter().makeWrongClock() }

// Grown turns the plan into one in which a single server with streams becomes a cluster, and possibly a single server again.
// It has no other faults.
func (p *Plan) Grown() { p.rewriter().makeGrowth() }

// Lazy turns the plan into one in which servers sync at an interval and lose power one at a time. Each stays down long
// enough for the others to elect a leader. It has no other faults.
func (p *Plan) Lazy() { p.rewriter().makeLazySync() }

// Shrunk turns the plan into one in which streams are scaled below three replicas while a server is permanently lost. It has
// no other faults.
func (p *Plan) Shrunk() { p.rewriter().makeShrink() }

// Silence makes the plan one in which the leader of the idle catalog goes silent, and nothing else goes wrong.
func (p *Plan) Silence() { p.rewriter().makeSilence() }

// SpoilStream adds a fault that corrupts the first stream in the memory of a server, on the leader as often as not.
func (p *Plan) SpoilStream() { p.rewriter().corruptStream() }

// Still removes all faults from the plan.
func (p *Plan) Still() { p.rewriter().makeFaultFree() }

func (p *Plan) rewriter() *generator {
	p.endTakeover()
	return &generator{Plan: p}
}

// endTakeover removes a scenario that has the plan to itself: it would inject faults of its own, and its judge would tolerate no others.
func (p *Plan) endTakeover() {
	if p.TakenOver() {
		p.Scenarios = nil
	}
}

// removeSideStreams leaves only the streams of the operations, for a rewrite that other streams would not survive.
func (g *generator) removeSideStreams() {
	g.Mirrors, g.Rebirths, g.Queues, g.Solos, g.Medley, g.Batches, g.Lives, g.Schedules, g.Move = nil, nil, nil, nil, nil, nil, nil, nil, nil
	g.Counters, g.Pipeline, g.Bounds, g.MQTT, g.Scenarios = nil, nil, nil, nil, nil
	g.Jobs, g.Backup, g.Sourcing, g.Objects, g.Async, g.Graph = nil, nil, nil, nil, nil, nil
}
