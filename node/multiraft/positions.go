package multiraft

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// A server cannot see that its own disk has gone back in time, so servers tell each other how far their logs have got. Each session begins
// with a report of all groups. The holder of an unreplicated stream also keeps the others informed, as witnesses. history.go draws the
// conclusions.

const (
	// coldStartElections is for how many election timeouts a server that starts waits for missing reports, unless it meets a running cluster.
	coldStartElections = 3
	// witnessPause is the least time between two frames to the witnesses, other than those of ticks.
	witnessPause = 10 * time.Millisecond
	// witnessSaveTicks is the interval at which witnessed positions are written, if they have changed.
	witnessSaveTicks = 50
)

// positions is what this server knows of the logs on other servers.
type positions struct {
	reports map[ident.Server]*report // of the servers with a session
	// witnessed is the newest position that each stream is known to have reached while it had one voter, and where it has resumed.
	witnessed  map[ident.Group]event.Position
	unsaved    bool
	saving     bool
	advanced   []*Group // unreplicated streams here of whose position the witnesses have yet to hear
	informedAt int64    // monotonic

	surveying bool   // the server has started on an existing disk, and waits for reports
	firstTerm uint64 // above all terms that were used before this start
	blind     bool   // the wait has ended without all servers, and without one that was running before
}

// report is what the voters on a server had committed when its session began.
type report struct {
	committed map[ident.Group]event.Position
	tick      uint64 // of its arrival
}

// created returns the time of a stream's creation, and 0 for the catalog.
func (g *Group) created() int64 {
	if g.Entry == nil {
		return 0
	}
	return g.Entry.Created
}

func (g *Group) committed() event.Position {
	at := g.Replica.Committed()
	return event.Position{Created: g.created(), Term: at.Term, Index: at.Index}
}

// positionIn returns the position of the group among those given, or zero.
func (g *Group) positionIn(all map[ident.Group]event.Position) replica.Position {
	if at := all[g.ID]; at.Created == g.created() {
		return inLog(at)
	}
	return replica.Position{}
}

func inLog(at event.Position) replica.Position {
	return replica.Position{Term: at.Term, Index: at.Index}
}

func appendPosition(dst []byte, group ident.Group, at event.Position) []byte {
	for _, n := range [...]uint64{uint64(group), uint64(at.Created), at.Term, at.Index, at.Resumed.Term, at.Resumed.After} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func parsePositions(payload []byte, each func(ident.Group, event.Position)) error {
	for r := fields.NewReader(payload); r.Len() > 0; {
		group := ident.Group(r.Uvarint())
		at := event.Position{Created: int64(r.Uvarint()), Term: r.Uvarint(), Index: r.Uvarint()}
		at.Resumed = event.Election{Term: r.Uvarint(), After: r.Uvarint()}
		if r.Failed() {
			return fmt.Errorf("%w: positions of logs", peerwire.ErrMalformed)
		}
		each(group, at)
	}
	return nil
}

func exchangesPositions(p *peers.Peer) bool {
	return p.Hello.JetStream && p.Version().Has(rules.LogPositions)
}

// reportPositions begins a session.
func (gs *Groups) reportPositions(p *peers.Peer) {
	if !gs.config.Enabled || !exchangesPositions(p) {
		return
	}

	var witnessed, committed []byte
	for _, id := range slices.Sorted(maps.Keys(gs.positions.witnessed)) {
		witnessed = appendPosition(witnessed, id, gs.positions.witnessed[id])
	}
	for _, g := range gs.running {
		if g.Replica.Votes() && g.Replica.Broken() == nil && !g.acksEarly() && !gs.recovery.forked {
			committed = appendPosition(committed, g.ID, g.committed())
		}
	}

	if len(witnessed) > 0 {
		gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Positions, Payload: witnessed})
	}
	gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Positions, OK: true, Payload: committed})
}

// acksEarly reports whether any crash may take back what a stream has committed.
func (g *Group) acksEarly() bool {
	return g.Entry != nil && g.Entry.Config.PersistMode == jsapi.AsyncPersist
}

func (gs *Groups) receivePositions(p *peers.Peer, f *peerwire.Frame) error {
	if !f.OK {
		return parsePositions(f.Payload, gs.positions.witness)
	}

	r := &report{committed: map[ident.Group]event.Position{}, tick: gs.ticker.ticks}
	if err := parsePositions(f.Payload, func(id ident.Group, at event.Position) { r.committed[id] = at }); err != nil {
		return err
	}
	gs.positions.reports[p.ID] = r
	gs.compareWith(p, r)
	gs.endSurveyIfDue()
	return nil
}

func (ps *positions) witness(id ident.Group, at event.Position) {
	old, known := ps.witnessed[id]
	if at.Created == old.Created && inLog(at).Before(inLog(old)) {
		at.Term, at.Index = old.Term, old.Index
	}
	if at.Created == old.Created && at.Resumed.Term <= old.Resumed.Term {
		at.Resumed = old.Resumed
	}

	newer := at.Created >= old.Created && at != old
	if newer && (known || len(ps.witnessed) < leadersMax) {
		assert.True(at.Created > old.Created || !inLog(at).Before(inLog(old)), "a witnessed position does not go back", uint64(id))
		ps.witnessed[id] = at
		ps.unsaved = true
	}
}

// noteApplied has the witnesses told of an entry that an unreplicated stream has applied.
func (ps *positions) noteApplied(g *Group) {
	if g.status != nil && !g.history.advanced && g.Replica.SoleVoter() && !g.acksEarly() {
		g.history.advanced = true
		ps.advanced = append(ps.advanced, g)
	}
}

// informWitnessesIfDue is called in each step, so that a server that is killed has seldom acknowledged more than its witnesses know.
func (gs *Groups) informWitnessesIfDue() {
	if ps := &gs.positions; len(ps.advanced) > 0 && time.Duration(gs.step.Mono-ps.informedAt) >= witnessPause {
		ps.informedAt = gs.step.Mono
		gs.informWitnesses()
	}
}

// informWitnesses sends the positions that have advanced.
func (gs *Groups) informWitnesses() {
	ps := &gs.positions
	var payload []byte
	for _, g := range ps.advanced {
		g.history.advanced = false
		if gs.has(g) && g.Replica != nil {
			at := g.committed()
			at.Resumed = gs.resumed(g)
			ps.witnessed[g.ID] = at // for the servers that connect later
			payload = appendPosition(payload, g.ID, at)
		}
	}
	ps.advanced = slices.Delete(ps.advanced, 0, len(ps.advanced))
	gs.sendToWitnesses(payload)
}

func (gs *Groups) sendToWitnesses(payload []byte) {
	for _, p := range gs.peers.All() {
		if len(payload) > 0 && exchangesPositions(p) {
			gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Positions, Payload: payload})
		}
	}
}

// saveWitnessed writes the witnessed positions, so that they outlast a restart of the whole cluster.
func (gs *Groups) saveWitnessed() {
	ps := &gs.positions
	if !ps.unsaved || !gs.status.catalogCurrent || !gs.config.Enabled {
		return
	}
	maps.DeleteFunc(ps.witnessed, func(id ident.Group, _ event.Position) bool {
		return gs.byID[id] == nil && gs.catalog.Deleted(id, gs.config.Server)
	})
	ps.unsaved, ps.saving = false, true
	gs.submitWithTicket(event.Op{Kind: event.SavePositions, Positions: maps.Clone(ps.witnessed)})
}

// saved notes the outcome of saveWitnessed. A failure is tried again.
func (ps *positions) saved(err error) {
	ps.saving = false
	ps.unsaved = ps.unsaved || err != nil
}

func (gs *Groups) tickPositions() {
	gs.endSurveyIfDue()
	gs.informWitnesses()
	if gs.ticker.ticks%witnessSaveTicks == 0 && !gs.positions.saving {
		gs.saveWitnessed()
	}
}

// heardFrom reports whether a server has said all that it will about its logs.
func (gs *Groups) heardFrom(id ident.Server) bool {
	p := gs.peers.Get(id)
	return id == gs.config.Server || p != nil && (gs.positions.reports[id] != nil || !exchangesPositions(p))
}

// endSurveyIfDue ends the wait for reports once all servers have sent theirs, or the others have had their time.
func (gs *Groups) endSurveyIfDue() {
	ps := &gs.positions
	if !ps.surveying {
		return
	}

	heard, running := 1, false
	for _, p := range gs.peers.All() {
		if gs.heardFrom(p.ID) {
			heard++
			running = running || p.Hello.JetStream && !p.Hello.Unready
		}
	}
	// The catalog may be from a time when the cluster was smaller, so the configuration counts too.
	complete := heard >= gs.hello().Expected
	for _, s := range gs.catalog.Servers() {
		complete = complete && gs.heardFrom(s.ID)
	}
	if heard == 1 {
		complete = complete && gs.config.SeedWait == 0 // a seed has no routes, and is dialed
	}

	patience := coldStartElections * gs.config.ElectionTicks
	if running {
		patience = gs.config.ElectionTicks / 2
	}
	if complete || gs.ticker.ticks >= uint64(patience) {
		ps.surveying, ps.blind = false, !complete && !running
		gs.dropMovedAway()
		gs.electSoleVoters()
	}
}
