package catalog

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// SetDrain begins or ends the drain of a server. An evacuation does not weaken a drain.
func (c *Catalog) SetDrain(id ident.Server, to meta.Drain, maxMoves int) jsapi.Code {
	server := c.Server(id)
	if server == nil || server.Removed {
		return jsapi.CodeClusterServerNotMember
	}
	if to != meta.Evacuated || server.Drain != meta.Draining {
		server.Drain = to
		c.forgetMisfits()
	}
	c.throttle(maxMoves)
	return 0
}

func (c *Catalog) throttle(maxMoves int) {
	if maxMoves > 0 {
		c.maxMoves = maxMoves
	}
}

// MaxMoves returns how many moves of drains and rebalances may be in progress.
func (c *Catalog) MaxMoves() int {
	if c.maxMoves == 0 {
		return meta.MovesDefault
	}
	return c.maxMoves
}

// StartRebalance starts a rebalance unless one is running.
func (c *Catalog) StartRebalance(maxMoves int) {
	c.forgetMisfits()
	if c.throttle(maxMoves); !c.Rebalance.Running() {
		c.Rebalance = &meta.Rebalance{State: jsapi.RebalanceRunning}
	}
}

// CancelRebalance ends a running rebalance, and takes back those of its moves that can be.
func (c *Catalog) CancelRebalance() {
	if !c.Rebalance.Running() {
		return
	}
	c.Rebalance.State = jsapi.RebalanceCancelled
	for _, s := range c.moving(jsapi.MoveForRebalance) {
		if c.canUndo(s) {
			c.place(s, s.Undo.Servers, &meta.View{})
		}
	}
}

// FinishRebalance ends a running rebalance, unless a drain or it has a move in progress.
func (c *Catalog) FinishRebalance() {
	if c.Rebalance.Running() && c.moves() == 0 {
		c.Rebalance.State = jsapi.RebalanceFinished
	}
}

// moving returns the streams that move for one of the reasons.
func (c *Catalog) moving(reasons ...string) []*meta.Stream {
	return filter(c.Streams, func(s *meta.Stream) bool { return s.Undo != nil && slices.Contains(reasons, s.Undo.Reason) })
}

// moves counts the moves of drains and the rebalance, but not those whose only copy has gone for good.
func (c *Catalog) moves() int {
	mayReturn := func(r meta.Replica) bool {
		former := c.Server(r.Server)
		successors := filter(c.Servers, func(s *meta.Server) bool { return !s.Removed && s.Name == former.Name })
		return !former.Removed || !former.Lost && len(successors) == 0
	}
	return len(filter(c.moving(jsapi.MoveForRebalance, jsapi.MoveForDrain), func(s *meta.Stream) bool {
		return len(s.Replicas) > 1 || slices.ContainsFunc(s.Former, mayReturn)
	}))
}

// Destination returns the server to which a drain or the rebalance would move a replica now, or 0.
func (c *Catalog) Destination(s *meta.Stream, from ident.Server, view *meta.View) ident.Server {
	on := serversOf(s.Replicas)
	if !slices.Contains(on, from) || s.Placement != s.Converged || s.Config.Restoring() || len(filter(on, c.isMember)) < len(on) ||
		c.moves() >= c.MaxMoves() {
		return 0
	}
	drains, needed := c.Server(from).Drain != meta.NotDraining, on
	if drains && len(on) >= 3 {
		needed = without(on, from)
	}
	if !drains && !c.Rebalance.Running() {
		return 0
	}
	separates := c.hasZones(s.Config, view) && c.sharesZone(from, without(on, from), view)
	barred := append(c.tooSmall(s, view), on...)
	if !drains && !separates {
		barred = append(barred, c.Rebalance.Relieved...)
	}
	added := c.fill(s, without(on, from), barred, view)
	if len(added) == 0 || len(online(view, needed...)) < len(needed) {
		return 0
	}

	to := added[0]
	_, fillsUp, _ := c.prospect(s, to, view)
	evens := c.Load(from).Replicas-c.Load(to).Replicas >= 2
	wanted := drains || separates || !fillsUp && (evens || c.needsRelief(from, s.Config.Storage, view))
	if !wanted || !c.isTrusted(s, to, view) || c.Server(to).Drain != meta.NotDraining {
		return 0
	}
	return to
}

// Move moves a replica for a drain or the rebalance.
func (c *Catalog) Move(s *meta.Stream, from ident.Server, view *meta.View) jsapi.Code {
	on, to := serversOf(s.Replicas), c.Destination(s, from, view)
	if to == 0 {
		return jsapi.CodePeerRemap
	}
	if c.Rebalance.Running() && c.needsRelief(from, s.Config.Storage, view) {
		c.Rebalance.Relieved = append(c.Rebalance.Relieved, from)
	}
	c.place(s, c.leaderFirst(append(without(on, from), to)), view)
	s.Undo = &meta.Undo{Servers: on, Placement: s.Config.Placement, Reason: jsapi.MoveForDrain}
	if c.Server(from).Drain == meta.NotDraining {
		s.Undo.Reason = jsapi.MoveForRebalance
	}
	return 0
}
