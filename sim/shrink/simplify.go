package shrink

import (
	"slices"

	"weir/sim/internal/plan"
)

// quorumNodes is the smallest cluster that can lose a server.
const quorumNodes = 3

// nodes takes servers away, two at a time at first, as long as the rest fails in the same way.
func (s *shrinker) nodes() {
	for fewer := 2; fewer > 0; {
		candidate := s.best.Clone()
		if candidate.Spares > 0 {
			candidate.Spares--
		} else {
			candidate.Nodes -= fewer
		}
		if candidate.Nodes < quorumNodes {
			fewer--
			continue
		}
		all := uint64(1)<<candidate.Machines() - 1
		candidate.Gone &= all
		candidate.Cluster.Routes = nil
		for i := range candidate.Faults {
			if f := &candidate.Faults[i]; f.Nodes != 0 {
				f.Nodes = max(f.Nodes&all, 1)
			}
		}
		for i := range candidate.Streams {
			candidate.Streams[i].Replicas = min(candidate.Streams[i].Replicas, candidate.Nodes)
		}
		for _, side := range sideWorkloads(candidate) {
			if replicas := side.FieldByName("Replicas"); replicas.IsValid() {
				replicas.SetInt(min(replicas.Int(), int64(candidate.Nodes)))
			}
		}
		for i := range candidate.Ops {
			if op := &candidate.Ops[i]; op.Kind == plan.OpScale || op.Kind == plan.OpPeerRemove {
				op.N = min(op.N, candidate.Nodes)
			}
		}
		if !s.try(candidate) {
			fewer--
		}
	}
}

// clients moves the operations of the last client to the first one, as long as that still fails.
func (s *shrinker) clients() {
	for s.best.Clients > 1 {
		candidate := s.best.Clone()
		candidate.Clients--
		for i := range candidate.Ops {
			if candidate.Ops[i].Client == candidate.Clients {
				candidate.Ops[i].Client = 0
			}
		}
		if !s.try(candidate) {
			return
		}
	}
}

// consumers leaves out consumers at the end of the list with their operations.
func (s *shrinker) consumers() {
	for n := len(s.best.Consumers) - 1; n >= 0; n-- {
		candidate := s.best.Clone()
		candidate.Consumers = candidate.Consumers[:n]
		var ops []plan.Op
		for _, op := range candidate.Ops {
			if op.Kind != plan.OpFetch && op.Kind != plan.OpConsumer || op.Consumer < n {
				ops = append(ops, op)
			}
		}
		candidate.Ops = ops
		if !s.try(candidate) {
			return
		}
	}
}

// buggify switches off the sites that the failure does not need: all at once if it can, else ever fewer at a time.
func (s *shrinker) buggify() {
	for n := len(s.best.Buggify); n > 0; n /= 2 {
		for end := len(s.best.Buggify); end >= n; end -= n {
			candidate := s.best.Clone()
			candidate.Buggify = slices.Delete(candidate.Buggify, end-n, end)
			s.try(candidate)
		}
	}
}

// knobs brings single settings to their plain values.
func (s *shrinker) knobs() {
	for _, plain := range []func(*plan.Plan){
		func(p *plan.Plan) { p.Tie = "fifo" },
		func(p *plan.Plan) { p.Net.CutPerMille = 0 },
		func(p *plan.Plan) { p.Node.DriftPPM, p.Cluster.DriftsPPM = 0, nil },
		func(p *plan.Plan) { p.Gone = 0 },
		func(p *plan.Plan) { p.Node.Scale = 0 },
		func(p *plan.Plan) { p.Cluster.LossPerMille, p.Cluster.DupPerMille = 0, 0 },
		func(p *plan.Plan) { p.Cluster.LatePerMille, p.Cluster.ResetPerMille = 0, 0 },
		func(p *plan.Plan) { p.Cluster.Ordered = true },
		func(p *plan.Plan) { p.Cluster.LogTailBytes = 1 << 20 },
		func(p *plan.Plan) { p.Node.CheckpointBytes = 1 << 20 },
		func(p *plan.Plan) {
			for i := range p.Faults {
				if p.Faults[i].Kind == plan.FaultCrash {
					p.Faults[i].Disk, p.Faults[i].Again = "lose-all", 0
				}
			}
		},
		func(p *plan.Plan) {
			for i := range p.Ops {
				p.Ops[i].N = min(p.Ops[i].N, 1)
			}
		},
	} {
		candidate := s.best.Clone()
		plain(candidate)
		if string(candidate.Encode()) != string(s.best.Encode()) {
			s.try(candidate)
		}
	}
}
