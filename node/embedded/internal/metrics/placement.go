package metrics

import "weir/model/jsapi"

var (
	placedReplicas = newFamily("weir_member_replicas", "Replicas that a server of the cluster holds or is to hold", "server_id", "member")
	memberDraining = newFamily("weir_member_draining", "1 if a server of the cluster is draining or evacuated", "server_id", "member")
	streamsMoving  = newFamily("weir_streams_moving", "Streams whose replicas are changing", "server_id")
	rebalancing    = newFamily("weir_rebalance_running", "1 while a rebalance runs", "server_id")
)

// placement tells where the replicas are. Only the leader of the catalog does, so that sums over the servers are right.
func (j jetStream) placement(r *jsapi.PlacementReport) {
	if r == nil {
		return
	}
	for _, s := range r.Servers {
		placedReplicas.emit(j.out, number(s.Replicas+s.Leaving), j.server.ID, s.Name)
		memberDraining.emit(j.out, oneIf(s.Drain != ""), j.server.ID, s.Name)
	}
	streamsMoving.emit(j.out, number(r.Moving), j.server.ID)
	rebalancing.emit(j.out, oneIf(r.Rebalance != nil && r.Rebalance.State == jsapi.RebalanceRunning), j.server.ID)
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
