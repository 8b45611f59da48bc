package plan

// These methods rewrite a generated plan into a scenario that Generate gives only to a share of the seeds.

// Blackout makes the plan one in which servers sync at an interval, and all of them, or all but one, lose power at once. Nothing else goes
// wrong.
func (p *Plan) Blackout() { (&generator{Plan: p}).makeBlackout() }

// FastClock makes the plan one in which the clock of one server steps by an hour, or is wrong from the beginning. That server leads the
// first stream then, and clients read what they have published. Of five servers another one may have a wrong clock too.
func (p *Plan) FastClock() { (&generator{Plan: p}).makeWrongClock() }

// Grown turns the plan into one in which a single server with streams becomes a cluster, and possibly a single server again.
// It has no other faults.
func (p *Plan) Grown() { (&generator{Plan: p}).makeGrowth() }

// Lazy turns the plan into one in which servers sync at an interval and lose power one at a time. Each stays down long
// enough for the others to elect a leader. It has no other faults.
func (p *Plan) Lazy() { (&generator{Plan: p}).makeLazySync() }

// Shrunk turns the plan into one in which streams are scaled below three replicas while a server is permanently lost. It has
// no other faults.
func (p *Plan) Shrunk() { (&generator{Plan: p}).makeShrink() }

// Silence makes the plan one in which the leader of the idle catalog goes silent, and nothing else goes wrong.
func (p *Plan) Silence() { (&generator{Plan: p}).makeSilence() }

// SpoilStream adds a fault that corrupts the first stream in the memory of a server, on the leader as often as not.
func (p *Plan) SpoilStream() { (&generator{Plan: p}).corruptStream() }

// Still removes all faults from the plan.
func (p *Plan) Still() { (&generator{Plan: p}).makeFaultFree() }
