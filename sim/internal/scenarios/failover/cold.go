package failover

import (
	"time"

	"weir/sim/internal/plan"
)

// After a rolling restart, each replica has the beginning of the log only in its checkpoint. A server without a replica does not know how far
// the log has got until it has had an answer. Its first publishes must survive a failover all the same. So a cold round restarts the
// replicas before its clients connect, and strikes the leader as soon as they begin.

// checkpointBytes is so low that the replicas take checkpoints during each round.
const checkpointBytes = 4 << 10

// filler is the subject of the message that makes a checkpoint due.
const filler = "filler"

// restartReplicas has the replicas take a checkpoint, and restarts them one after the other.
func (r *round) restartReplicas() {
	admin := r.Hub.Connect(r.ofStream.members[0])
	admin.Request(r.subject(filler), make([]byte, checkpointBytes), patience)
	admin.Close()

	const down = 50 * time.Millisecond
	for _, server := range r.ofStream.members {
		r.awaitRest()
		r.Hub.Inject(plan.Fault{Kind: plan.FaultStop, Nodes: 1 << server, DurMillis: down.Milliseconds()})
		r.await(patience, func() bool { return !r.isUp(server) })
		r.await(patience, func() bool { return r.isUp(server) })
	}
	r.awaitRest()
}
