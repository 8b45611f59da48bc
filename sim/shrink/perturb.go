package shrink

import (
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// tighteners lower the thresholds of a plan, so that a few operations cause the checkpoints, evictions and snapshots that took many.
var tighteners = []func(*plan.Plan){
	func(p *plan.Plan) { p.Node.CheckpointBytes = 64 },
	func(p *plan.Plan) { p.Node.CacheBytes, p.Cluster.LogTailBytes = 1, min(p.Cluster.LogTailBytes, 1) },
	func(p *plan.Plan) {
		for i := range p.Streams {
			s := &p.Streams[i]
			s.MaxMsgs, s.MaxMsgsPerSubject, s.MaxBytes = min(s.MaxMsgs, 2), min(s.MaxMsgsPerSubject, 1), min(s.MaxBytes, 300)
		}
		for i := range p.Consumers {
			p.Consumers[i].MaxAckPending = min(p.Consumers[i].MaxAckPending, 2)
		}
	},
}

// Perturbation gives up after missesPerElement attempts in a row for each fault and operation that is left, or after missesMax.
const (
	missesPerElement = 6
	missesMax        = 120
)

// perturb leaves out a random range and changes something else at the same time, until that has stopped helping.
func (s *shrinker) perturb(r *keyed.Rand) {
	for misses := 0; misses < min(missesPerElement*(s.size()-2), missesMax) && s.runs < s.budget; misses++ {
		candidate, at := s.best.Clone(), r.Below(s.size())
		for _, l := range lists(candidate) {
			if at < l.len() {
				l.remove(at, min(at+r.LogBetween(1, 1+l.len()/2), l.len()))
				break
			}
			at -= l.len()
		}
		if faults, ops := Size(candidate); faults+ops == s.size() {
			candidate.Gone = 0 // The only thing that counts and is in no list.
		}
		if vary(candidate, r); s.try(candidate) {
			misses = -1
		}
	}
}

// vary changes the timing or the sizes of a plan.
func vary(p *plan.Plan, r *keyed.Rand) {
	if r.Chance(600) {
		p.Seed = r.Uint64() >> 32
	}
	switch r.Below(5) {
	case 0:
		keyed.Pick(r, tighteners...)(p)
	case 1: // A slower disk widens the window of a race.
		p.Disk.SyncMeanMicros, p.Disk.WorkMeanMicros = int64(r.LogBetween(1_000, 50_000)), int64(r.LogBetween(1_000, 50_000))
	case 2: // Larger messages fill blocks and segments sooner.
		padding := r.LogBetween(100, 8_000)
		for i := range p.Ops {
			if p.Ops[i].Kind == plan.OpPub {
				p.Ops[i].N = padding
			}
		}
	case 3: // Operations may have been needed only to keep a client busy until its next ones.
		delay := int64(r.LogBetween(1, 1_000))
		for i := r.Below(len(p.Ops) + 1); i < len(p.Ops); i++ {
			p.Ops[i].AtMillis += delay
		}
	}
}
