package plan

import (
	"slices"

	"weir/node/replica"
)

// DestroysData reports whether the plan destroys durable data, so that one replica is not enough.
func DestroysData(p *Plan) bool {
	for i := range p.Faults {
		if p.Faults[i].Damages() {
			return true
		}
	}
	return p.Gone != 0 || p.Spares > 0
}

// Undisturbed reports whether the plan has neither faults nor requested changes of leaders or replicas.
func (p *Plan) Undisturbed() bool {
	if !p.Faultless() || p.DisksMayStall() {
		return false
	}
	for i := range p.Ops {
		switch p.Ops[i].Kind {
		case OpStepDown, OpMetaStepDown, OpScale, OpPeerRemove:
			return false
		}
	}
	return true
}

// DisksMayStall reports whether an ordinary sync can take so many election timeouts that a leader takes its disk for stalled. It then
// hands over.
func (p *Plan) DisksMayStall() bool {
	// A write waits for the running sync and for its own. Together they exceed 20 means less than once in ten million times.
	longest := 2*p.Disk.SyncMinMicros + 20*p.Disk.SyncMeanMicros
	return p.Machines() > 1 && longest > replica.StalledElections*p.Cluster.TickMillis*int64(p.Cluster.ElectionTicks)*1000
}

// Faultless reports whether the plan has no faults. It may still request changes of leaders or replicas.
func (p *Plan) Faultless() bool {
	c := &p.Cluster
	harmful := slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind != FaultRelease })
	return !harmful && !p.TakenOver() && p.Gone == 0 && p.Spares == 0 && c.LossPerMille+c.ResetPerMille+c.LatePerMille == 0
}

// SafeReplicas returns a number of replicas with which a stream survives the faults of any plan.
func (p *Plan) SafeReplicas() int { return min(max(p.Nodes, 1), 3) }

// Staged reports whether a plan depends on the exact sequence of its faults, or on having few.
func Staged(p *Plan) bool {
	return p.TakenOver() || p.Porcupine || p.Cluster.LazyMillis > 0 || p.Cluster.AloneMillis > 0 || slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return f.On == Beyond || f.Kind == FaultBlind || f.Kind == FaultMemory || f.Kind == FaultRollout
	})
}
