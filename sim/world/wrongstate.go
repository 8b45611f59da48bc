package world

import (
	"strings"

	"weir/model/stream"
	"weir/node/replica"
	"weir/sim/internal/plan"
	"weir/spec/ident"
)

// DropOldMessages makes one replica of a stream keep only its newest messages, as if a bit of its limit had flipped in memory, until mend is
// called. The next publish then leaves a state that is wrong but consistent, so that it survives checkpoints and snapshots.
func (w *World) DropOldMessages(server int, name string, keep int64) (mend func()) {
	m := w.machines[server]
	mend = func() {}
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if s, ok := r.Machine().(*stream.Machine); ok && s.Config().Name == name {
			config := s.Config()
			limit := config.MaxMsgs
			config.MaxMsgs = keep
			mend = func() { config.MaxMsgs = limit }
			m.monitor.SpoiledStream(group)
		}
	})
	return mend
}

// breakTie plays the operator who is told that two replicas differ while the third waits for a snapshot, and who stops the server with the
// wrong state for a while. Only a fault can have made a state wrong. A scenario with a site of its own has its own operator.
func (w *World) breakTie(logged string) {
	if w.site != nil || !strings.Contains(logged, "no majority says which is right") {
		return
	}
	for _, m := range w.machines {
		if m.monitor.Spoiled != 0 {
			w.Inject(plan.Fault{Kind: plan.FaultStop, Nodes: 1 << m.Index, DurMillis: 500})
		}
	}
}
