package meta

import (
	"cmp"
	"slices"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// listedMax bounds each list of streams in a report.
const listedMax = 50

// Report describes where the replicas are, and the progress of drains and of the latest rebalance. It scans all streams once.
func (m *Machine) Report(view *View) *jsapi.PlacementReport {
	report := &jsapi.PlacementReport{MaxMoves: m.MaxMoves(), Rebalance: m.reportRebalance(view), Abandoned: m.reportMisfits()}
	leaving, searches := map[ident.Server]int{}, 0
	for _, s := range m.order {
		for _, r := range s.Former {
			leaving[r.Server]++
		}
		if !s.IsConverged() && !m.Stranded(s) {
			report.Moving++
			if len(report.Moves) < listedMax {
				report.Moves = append(report.Moves, m.reportMove(s))
			}
			continue
		}
		for _, r := range s.Replicas {
			server := m.planner.servers[r.Server]
			if server.Drain == NotDraining || server.Removed || searches == listedMax {
				continue
			}
			searches++
			if why := m.obstacle(s, r.Server, view); why != "" {
				report.Stuck = append(report.Stuck, jsapi.StuckReplica{Account: s.Account, Stream: s.Name, Server: server.Name, Reason: why})
			}
		}
	}
	for _, server := range m.planner.roster {
		report.Servers = append(report.Servers, jsapi.ServerPlacement{
			Name: server.Name, Peer: server.ID.Short(), Offline: !view.reaches(server.ID), Drain: string(server.Drain),
			Replicas: m.planner.load(server.ID).Replicas, Leaving: leaving[server.ID], NearlyFull: m.planner.reportsNearlyFull(server.ID, view),
		})
	}
	return report
}

// reportMisfits lists the latest moves that were given up.
func (m *Machine) reportMisfits() (moves []jsapi.AbandonedMove) {
	for _, server := range m.planner.roster {
		for _, misfit := range server.Misfits {
			if s := m.byGroup[misfit.Group]; s != nil {
				moves = append(moves, jsapi.AbandonedMove{Account: s.Account, Stream: s.Name, Server: server.Name, Time: jsapi.Time(misfit.Time)})
			}
		}
	}
	slices.SortStableFunc(moves, func(a, b jsapi.AbandonedMove) int { return cmp.Compare(b.Time, a.Time) })
	return moves[:min(len(moves), listedMax)]
}

// obstacle says why a stream cannot leave a server that is to be emptied, or returns "".
func (m *Machine) obstacle(s *Stream, from ident.Server, view *View) string {
	if why := m.hindrance(s, from, view); why != "" {
		return why
	}
	_, why := m.destination(s, from, &MoverView{View: *view})
	return why
}

func (m *Machine) reportMove(s *Stream) jsapi.StreamMove {
	move := jsapi.StreamMove{Account: s.Account, Stream: s.Name}
	for _, r := range s.Former {
		move.From = append(move.From, m.planner.servers[r.Server].Name)
	}
	for _, r := range s.Replicas {
		// Without an Undo the catalog does not know which of them are new.
		if s.Undo == nil || !slices.Contains(s.Undo.Servers, r.Server) {
			move.To = append(move.To, m.planner.servers[r.Server].Name)
		}
	}
	if s.Undo != nil {
		move.Reason = s.Undo.Reason
	}
	return move
}

func (m *Machine) reportRebalance(view *View) *jsapi.RebalanceInfo {
	r := m.mover.Rebalance
	if r == nil {
		return nil
	}
	info := &jsapi.RebalanceInfo{State: r.State, Started: jsapi.Time(r.Started), Moved: r.Moved}
	if !r.Running() {
		info.Ended = new(jsapi.Time(r.Ended))
		return info
	}
	info.Remaining = m.imbalance()
	info.WaitsFor = m.awaited(view)
	return info
}

// imbalance returns how many replicas would have to move for an even spread, if every stream could be on every server.
func (m *Machine) imbalance() int {
	sp := m.spread()
	excess, lack := 0, 0
	for _, server := range m.planner.roster {
		if server.Drain == NotDraining && !server.HasTag(tagExclude) {
			replicas := m.planner.load(server.ID).Replicas
			excess += max(replicas-(sp.total+sp.servers-1)/sp.servers, 0)
			lack += max(sp.total/sp.servers-replicas, 0)
		}
	}
	return max(excess, lack)
}
