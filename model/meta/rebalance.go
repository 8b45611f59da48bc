package meta

import (
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Rebalance is an operator's request to spread replicas over zones, to relieve servers that are nearly full, and to even out the
// number of replicas on the servers. Values are immutable.
type Rebalance struct {
	// ID is the index of the entry that started it.
	ID uint64 `json:"id"`
	// State is jsapi.RebalanceRunning, RebalanceFinished or RebalanceCancelled.
	State string `json:"state"`
	// Started and Ended are in Unix nanoseconds; Ended is 0 while it runs.
	Started int64 `json:"started"`
	Ended   int64 `json:"ended,omitempty"`
	// Moved counts the replicas that have arrived.
	Moved int `json:"moved,omitempty"`
	// Relieved are the servers from which it has moved replicas because they were nearly full.
	Relieved []ident.Server `json:"relieved,omitempty"`
}

// Running reports whether the rebalance goes on. r may be nil.
func (r *Rebalance) Running() bool { return r != nil && r.State == jsapi.RebalanceRunning }

// Rebalance returns the latest rebalance, or nil if there has never been one.
func (m *Machine) Rebalance() *Rebalance { return m.mover.Rebalance }

// StartRebalance returns the command that starts a rebalance, unless one is running. A positive maxMoves changes Machine.MaxMoves.
func StartRebalance(maxMoves int) command.Command {
	return (&redistribution{Action: startRebalance, MaxMoves: maxMoves}).command()
}

// CancelRebalance returns the command that ends a running rebalance and takes back its moves in progress.
func CancelRebalance() command.Command { return (&redistribution{Action: cancelRebalance}).command() }

// FinishRebalance returns the command with which the catalog's leader reports that a rebalance has nothing left to move.
func FinishRebalance(r *Rebalance) command.Command {
	return (&redistribution{Action: finishRebalance, Rebalance: r.ID}).command()
}

// putRebalance replaces the latest rebalance.
func (m *Machine) putRebalance(r Rebalance) {
	m.mover.Rebalance = &r
	m.markDirty(moverSection)
}

func (m *Machine) startRebalance() {
	m.forgetMisfits()
	if !m.mover.Rebalance.Running() {
		m.putRebalance(Rebalance{ID: m.applied, State: jsapi.RebalanceRunning, Started: m.lastTime})
	}
}

func (m *Machine) endRebalance(state string) {
	ended := *m.mover.Rebalance
	ended.State = state
	ended.Ended = m.lastTime
	m.putRebalance(ended)
}

// cancelRebalance ends a running rebalance. A move that cannot be taken back runs to its end.
func (m *Machine) cancelRebalance(out *effect.List) {
	if !m.mover.Rebalance.Running() {
		return
	}
	m.endRebalance(jsapi.RebalanceCancelled)
	for _, s := range m.order { // a relocation keeps the order
		if s.Undo != nil && s.Undo.Reason == jsapi.MoveForRebalance && m.checkUndo(s) == nil {
			m.relocate(s, s.Undo.Servers, new(View), out)
		}
	}
}

// finishRebalance ignores a report that is about an earlier rebalance, or that a move has overtaken.
func (m *Machine) finishRebalance(id uint64) {
	if r := m.mover.Rebalance; r.Running() && r.ID == id && m.moves() == 0 {
		m.endRebalance(jsapi.RebalanceFinished)
	}
}

// countMove notes that a stream has reached its placement.
func (m *Machine) countMove(s *Stream) {
	if s.Undo != nil && s.Undo.Reason == jsapi.MoveForRebalance && m.mover.Rebalance.Running() {
		next := *m.mover.Rebalance
		next.Moved++
		m.putRebalance(next)
	}
}

// noteRelieved records that the rebalance takes a replica from a server that is nearly full.
func (m *Machine) noteRelieved(server ident.Server) {
	if next := *m.mover.Rebalance; !slices.Contains(next.Relieved, server) {
		next.Relieved = append(slices.Clip(next.Relieved), server)
		m.putRebalance(next)
	}
}

// Relieving reports whether the running rebalance has taken replicas from a server that still reports being nearly full.
func (m *Machine) Relieving(view *View) bool {
	nearlyFull := func(server ident.Server) bool { return m.planner.reportsNearlyFull(server, view) }
	return m.mover.Rebalance.Running() && slices.ContainsFunc(m.mover.Rebalance.Relieved, nearlyFull)
}
