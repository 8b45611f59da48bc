package meta

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Undo records where a stream was before a move, so that the move can be cancelled.
type Undo struct {
	// Servers held the replicas; the first was the preferred leader.
	Servers []ident.Server `json:"servers"`
	// Placement was the configured placement.
	Placement *jsapi.Placement `json:"placement,omitempty"`
	// Reason is jsapi.MoveForDrain or MoveForRebalance, or empty for a move that was requested by itself.
	Reason string `json:"reason,omitempty"`
}

// recordMove makes the move from old to next cancellable, provided that old had converged and so is a safe state to return to.
func recordMove(next, old *Stream) {
	if !old.IsConverged() || next.IsConverged() {
		return
	}
	next.Undo = &Undo{Placement: old.Config.Placement}
	for _, r := range old.Replicas {
		next.Undo.Servers = append(next.Undo.Servers, r.Server)
	}
}

// checkUndo refuses if a stream has no move that can be cancelled.
func (m *Machine) checkUndo(old *Stream) *jsapi.Error {
	switch {
	case old.IsConverged():
		return jsapi.CodeStreamReconfigureNotInProgress.Err()
	case old.Undo == nil || len(old.Undo.Servers) > old.Config.Replicas:
		return jsapi.CodeStreamGeneralError.With("the change in progress is not a move; to undo scaling, update the number of replicas")
	}
	for _, server := range old.Undo.Servers {
		if _, held := old.On(server); !held || m.planner.servers[server].Removed {
			return jsapi.CodeStreamGeneralError.With("the move can not be cancelled: a server that held the stream has left the cluster")
		}
	}
	return nil
}

// cancelMove returns a stream to the servers and the configured placement that it had before its current move. Those servers have kept
// their replicas, since the move has not converged.
func (m *Machine) cancelMove(old *Stream, out *effect.List) *jsapi.Error {
	if refused := m.checkUndo(old); refused != nil {
		return refused
	}
	next, config := *old, *old.Config
	config.Placement = old.Undo.Placement
	next.Config, next.JSON = &config, config.AppendJSON(nil)
	next.Version = m.nextVersion(old)
	m.planner.setServers(&next, old.Undo.Servers, new(View))
	m.replace(old, &next)
	out.Add(effect.GroupUpdated).Group = next.Group
	out.Add(effect.GroupPlaced).Group = next.Group
	return nil
}
