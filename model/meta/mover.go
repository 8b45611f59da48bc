package meta

import (
	"cmp"
	"encoding/json"
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Drains and rebalances move one replica of a stream at a time, and a bounded number in all. The catalog's leader looks for a replica that
// should move (NextMove) and proposes that. Apply checks it again, so a proposal that is repeated, or comes from a deposed leader, does no
// harm. A new leader needs nothing but the catalog to go on.
//
// The moves come to an end. None ends on a draining or evacuated server, or lowers the number of zones that a stream is in. A rebalance
// moves a replica for one of three reasons, of which each can hold only so often:
//
//   - The replica shares a zone, and its stream gains one.
//   - Its server is nearly full. The rebalance then no longer moves replicas to that server for this reason or the next. Comparing free
//     space would not do, because a stream can take more of a disk than its size says, and would go back and forth.
//   - The move lowers the sum of the squares of the servers' replica counts.

// The default and the largest value of Machine.MaxMoves.
const (
	MovesDefault = 4
	MovesMax     = 256
)

// mover is the replicated state of drains and rebalances, apart from Server.Drain and Undo.Reason.
type mover struct {
	MaxMoves  int        `json:"max_moves,omitempty"`
	Rebalance *Rebalance `json:"rebalance,omitempty"`
}

// MaxMoves is how many moves drains and a rebalance may have in progress together.
func (m *Machine) MaxMoves() int { return cmp.Or(m.mover.MaxMoves, MovesDefault) }

// moves counts what MaxMoves bounds. The move of a stream that was lost on its way lasts until its owner acts, and does not count.
func (m *Machine) moves() (n int) {
	for _, s := range m.throttled {
		if !m.Stranded(s) {
			n++
		}
	}
	return n
}

// redistribution is the JSON argument of Redistribute.
type redistribution struct {
	Action   string `json:"action"`
	MaxMoves int    `json:"max_moves,omitempty"`

	Server    ident.Server `json:"server,omitempty"`    // setDrain, pinLeader; moveReplica, giveUpMove: the server to leave
	Drain     Drain        `json:"drain,omitempty"`     // setDrain
	Rebalance uint64       `json:"rebalance,omitempty"` // finishRebalance
	Group     ident.Group  `json:"group,omitempty"`     // moveReplica, giveUpMove, pinLeader
	View      *MoverView   `json:"view,omitempty"`      // moveReplica, giveUpMove
}

// The values of redistribution.Action.
const (
	setDrain        = "drain"
	startRebalance  = "start"
	cancelRebalance = "cancel"
	finishRebalance = "finish"
	moveReplica     = "move"
	pinLeader       = "pin"
	giveUpMove      = "give_up"
)

func (r *redistribution) command() command.Command {
	return command.RedistributeArgs{Proposal: jsapi.AppendJSON(nil, r)}.Command()
}

func (m *Machine) redistribute(c command.RedistributeArgs, out *effect.List) (refused *jsapi.Error) {
	var r redistribution
	err := json.Unmarshal(c.Proposal, &r)
	assert.True(err == nil, "a redistribution in the meta log can be read", uint64(len(c.Proposal)))
	switch r.Action {
	case setDrain:
		refused = m.setDrain(r.Server, r.Drain)
	case pinLeader:
		m.pinLeader(r.Group, r.Server)
	case startRebalance:
		m.unpinAll()
		m.startRebalance()
	case cancelRebalance:
		m.cancelRebalance(out)
	case finishRebalance:
		m.finishRebalance(r.Rebalance)
	case moveReplica:
		refused = m.moveReplica(&r, out)
	case giveUpMove:
		refused = m.giveUpMove(&r, out)
	default:
		assert.Unreachable("a redistribution has a known action")
	}
	if refused == nil && r.MaxMoves > 0 {
		m.mover.MaxMoves = r.MaxMoves
		m.markDirty(moverSection)
	}
	return refused
}

// MoverView is what the catalog's leader knows when it moves replicas.
type MoverView struct {
	View
	// MaxHAAssets is max_ha_assets, or 0. Only a rebalance obeys it.
	MaxHAAssets int `json:"max_ha_assets,omitempty"`
}

// Move returns the command that moves a stream's replica off a server, if a drain or the rebalance calls for that and the throttle allows it.
func (v *MoverView) Move(s *Stream, from ident.Server) command.Command {
	sized := &MoverView{View: *v.WithSizes(s.Group), MaxHAAssets: v.MaxHAAssets}
	return (&redistribution{Action: moveReplica, Group: s.Group, Server: from, View: sized}).command()
}

func (m *Machine) moveReplica(r *redistribution, out *effect.List) *jsapi.Error {
	old := m.byGroup[r.Group]
	if old == nil || m.moves() >= m.MaxMoves() || !m.mayLeave(old, r.Server, &r.View.View) {
		return jsapi.CodePeerRemap.Err()
	}
	to, _ := m.destination(old, r.Server, r.View)
	if to == 0 {
		return jsapi.CodePeerRemap.Err()
	}
	if m.relieves(old, r.Server, &r.View.View) {
		m.noteRelieved(r.Server)
	}
	var servers []ident.Server
	for _, kept := range without(old.Replicas, r.Server) {
		servers = append(servers, kept.Server)
	}
	servers = append(servers, to)
	m.planner.preferLeastPreferred(servers) // or a new server would never lead
	next := *old
	m.planner.setServers(&next, servers, &r.View.View)
	recordMove(&next, old)
	next.Undo.Reason = jsapi.MoveForRebalance
	if m.planner.servers[r.Server].Drain != NotDraining {
		next.Undo.Reason = jsapi.MoveForDrain
	}
	m.replace(old, &next)
	out.Add(effect.GroupPlaced).Group = next.Group
	return nil
}

// mayLeave reports whether a stream's replica on a server is subject to a drain or the rebalance, and can move without risk.
func (m *Machine) mayLeave(s *Stream, from ident.Server, view *View) bool {
	_, member := s.Member(from)
	return member && (m.planner.servers[from].Drain != NotDraining || m.mover.Rebalance.Running()) && m.hindrance(s, from, view) == ""
}

// hindrance says what keeps a stream's replica on a server at the moment, or returns "". A drain does not need the server itself if the others
// are a majority.
func (m *Machine) hindrance(s *Stream, from ident.Server, view *View) string {
	switch {
	case s.Config.Restoring():
		return "it is being restored"
	case !s.IsConverged():
		return "another change of its replicas is in progress"
	}
	for _, r := range s.Replicas {
		server := m.planner.servers[r.Server]
		dispensable := r.Server == from && server.Drain != NotDraining && len(s.Replicas) > 2
		if server.Removed || !view.reaches(r.Server) && !dispensable {
			return "server " + server.Name + " is offline"
		}
	}
	return ""
}

// destination returns the server to which a stream's replica should move from another. If there is none it returns 0, and for a drain why.
func (m *Machine) destination(s *Stream, from ident.Server, view *MoverView) (to ident.Server, why string) {
	p, drains := s.proposal(&view.View), m.planner.servers[from].Drain != NotDraining
	if !drains {
		p.Limits.MaxHAAssets = view.MaxHAAssets
	}
	// A drain and the repair of a zone take any server on which the stream fits. The other moves are only worth it if they leave room.
	necessary := drains || m.separates(s, from, &view.View)
	search := m.planner.newSearch(p, without(s.Replicas, from), slices.Clone(s.Replicas)).withRoomFor(s)
	if !necessary && m.mover.Rebalance.Running() {
		for _, server := range m.mover.Rebalance.Relieved {
			search.skip = append(search.skip, Replica{Server: server})
		}
	}

	found := search.candidates()
	switch {
	case len(found) == 0:
	case found[0].offline:
		search.why.offline = true
	case found[0].misfit:
		search.why.storage = true
	case found[0].server.Drain != NotDraining:
		search.why.draining = true
	case necessary:
		return found[0].server.ID, ""
	case found[0].nearlyFull:
	case m.relieves(s, from, &view.View) || found[0].load.Replicas+1 < m.planner.load(from).Replicas:
		return found[0].server.ID, ""
	}
	return 0, search.why.text()
}

// separates reports whether the rebalance should move a stream's replica because it shares its zone with another.
func (m *Machine) separates(s *Stream, from ident.Server, view *View) bool {
	return m.mover.Rebalance.Running() && m.version.Has(rules.RebalanceRepairsZones) && m.planner.replicasInZoneOf(s, from, view) > 1
}

// relieves reports whether the rebalance should move a stream's replica because its server is nearly full.
func (m *Machine) relieves(s *Stream, from ident.Server, view *View) bool {
	return m.mover.Rebalance.Running() && m.planner.needsRelief(from, s.Config.Storage, view)
}

// BusiestServer returns the server that a stream should leave first: one that is to be emptied, or else the one with the most replicas.
// It returns 0 as long as no server is registered.
func (m *Machine) BusiestServer(s *Stream) ident.Server {
	if len(s.Replicas) == 0 {
		return 0
	}
	return m.byUrgency(s)[0].Server
}

// byUrgency returns a stream's replicas, those that should move first in front.
func (m *Machine) byUrgency(s *Stream) []Replica {
	return slices.SortedStableFunc(slices.Values(s.Replicas), func(a, b Replica) int {
		stays := func(r Replica) bool { return m.planner.servers[r.Server].Drain == NotDraining }
		return cmp.Or(rank(stays(a), stays(b)), cmp.Compare(m.planner.load(b.Server).Replicas, m.planner.load(a.Server).Replicas))
	})
}

// spread describes the replica counts of the members.
type spread struct {
	// draining counts the replicas on servers that are to be emptied.
	draining int
	// servers counts the other servers, total their replicas, and least those of the one with the fewest.
	servers, total, least int
}

func (m *Machine) spread() (sp spread) {
	for _, server := range m.planner.roster {
		replicas := m.planner.load(server.ID).Replicas
		switch {
		case server.Drain != NotDraining:
			sp.draining += replicas
		case !server.HasTag(tagExclude):
			if sp.servers == 0 || replicas < sp.least {
				sp.least = replicas
			}
			sp.servers++
			sp.total += replicas
		}
	}
	return sp
}

// Redistributing reports whether a rebalance is running, or a server that is to be emptied has replicas.
func (m *Machine) Redistributing() bool {
	return m.mover.Rebalance.Running() || m.spread().draining > 0
}

// Scan is the position of a search for moves, which takes several calls of NextMove. The zero value is the start.
type Scan struct {
	// next counts through the streams twice. The first round takes replicas only from servers with more than the mean, so that few are
	// moved twice. From a server that is nearly full it takes only the larger streams. The second round is for the rest, such as streams
	// that are tied to some of the servers.
	next int
	// unsettled is set if a move was possible during this scan, or may become so by itself.
	unsettled bool
	// rebalance is the one that was running when the scan began, or 0.
	rebalance uint64
}

// NextMove returns the next command of the drains and the rebalance: a move, or the end of the rebalance. It returns false if there is none
// now, or if the search has to go on in another call.
func (m *Machine) NextMove(view *MoverView, scan *Scan) (command.Command, bool) {
	sp, rebalance := m.spread(), m.mover.Rebalance
	if scan.next == 0 && rebalance.Running() {
		scan.rebalance = rebalance.ID
	}
	busy := m.moves() >= m.MaxMoves()
	for searches := 0; scan.next < 2*len(m.order); scan.next++ {
		if searches >= searchesMax || busy {
			return command.Command{}, false
		}
		s := m.order[scan.next%len(m.order)]
		scan.unsettled = scan.unsettled || !s.IsConverged() && !m.Stranded(s) || s.Config.Restoring()
		for _, from := range m.surplus(s, sp, &view.View, scan.next < len(m.order)) {
			searches++
			if !m.mayLeave(s, from, &view.View) {
				continue
			}
			if to, _ := m.destination(s, from, view); to != 0 {
				scan.next++
				scan.unsettled = true
				return view.Move(s, from), true
			}
		}
	}
	done := rebalance.Running() && scan.rebalance == rebalance.ID && !scan.unsettled && len(m.awaited(&view.View)) == 0
	*scan = Scan{}
	if done {
		return FinishRebalance(rebalance), true
	}
	return command.Command{}, false
}

// surplus returns the servers that a stream might have to leave, the most urgent first. It is cheaper than a search.
func (m *Machine) surplus(s *Stream, sp spread, view *View, firstRound bool) (servers []ident.Server) {
	excessive := func(r Replica) bool {
		replicas := m.planner.load(r.Server).Replicas
		switch {
		case m.planner.servers[r.Server].Drain != NotDraining || m.separates(s, r.Server, view):
			return true
		case m.relieves(s, r.Server, view):
			room := view.Rooms[r.Server]
			meanBytes := (room.Store + room.Memory) / int64(replicas)
			return !firstRound || view.size(s.Group) >= meanBytes/2
		}
		return m.mover.Rebalance.Running() && replicas > sp.least+1 && (!firstRound || replicas*sp.servers > sp.total)
	}
	if !slices.ContainsFunc(s.Replicas, excessive) {
		return nil
	}
	for _, r := range m.byUrgency(s) {
		if excessive(r) {
			servers = append(servers, r.Server)
		}
	}
	return servers
}

// awaited returns the names of the offline members without which a rebalance cannot finish.
func (m *Machine) awaited(view *View) (names []string) {
	for _, server := range m.planner.roster {
		if server.Drain == NotDraining && !view.reaches(server.ID) {
			names = append(names, server.Name)
		}
	}
	return names
}
