package invariant

import (
	"encoding/json"
	"slices"
	"strconv"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/ident"
)

// The catalog decides which streams exist and where they are placed. A server may act on a decision only once it is committed and known
// locally. To check that, the checker records the decisions seen in every server's catalog.

// replicaKey names a replica of a stream.
type replicaKey struct {
	group ident.Group
	id    uint64
}

// placementKey names a placement of a stream.
type placementKey struct {
	group  ident.Group
	number uint64
}

// decisions accumulates the placements seen in any server's catalog.
type decisions struct {
	looked   []uint64                   // by machine, the index up to which its catalog was looked at
	atStart  []uint64                   // by machine, what was committed to the catalog when its process began
	known    map[replicaKey]uint64      // replicas that a catalog has, and an index at which it has them
	settled  map[ident.Group]uint64     // the newest placement that is settled
	reported map[placementKey]bool      // placements that a server has reported as reached
	left     map[replicaKey]bool        // replicas that are told to leave permanently
	dropped  [][]replicaKey             // by machine, the replicas dropped in this step
	ids      map[ident.Group][]uint64   // of all replicas that a stream ever had
	changes  map[ident.Group][]changeAt // of the membership, as they were proposed
	begun    [][]replicaKey             // by machine, logs that it begins again in this step
	ending   map[ledgerKey]ending       // logs that end
	running  []map[ident.Group]uint64   // by machine, the replicas that its catalog had when it was looked at last
	ended    map[endedKey]bool          // replicas whose logs have ended permanently
}

// ending is a submitted drop of a replica's log. had is a catalog index at which the replica still existed, or 0 if unknown.
type ending struct{ id, had uint64 }

// endedKey names a replica on a disk.
type endedKey struct {
	ledgerKey
	id uint64
}

// changeAt is a change of the membership on its way into a log.
type changeAt struct{ index, term uint64 }

func newDecisions(machines int) decisions {
	return decisions{
		reported: map[placementKey]bool{},
		looked:   make([]uint64, machines), atStart: make([]uint64, machines), known: map[replicaKey]uint64{},
		settled: map[ident.Group]uint64{}, left: map[replicaKey]bool{}, dropped: make([][]replicaKey, machines),
		ids: map[ident.Group][]uint64{}, changes: map[ident.Group][]changeAt{},
		begun: make([][]replicaKey, machines), ending: map[ledgerKey]ending{}, running: make([]map[ident.Group]uint64, machines), ended: map[endedKey]bool{},
	}
}

// restart resets the state kept for a machine whose process starts. committed is the catalog's commit index at that time.
func (d *decisions) restart(machine int, committed uint64) {
	d.looked[machine], d.atStart[machine] = 0, committed
	d.begun[machine], d.dropped[machine], d.running[machine] = nil, nil, nil
}

// Catalog returns the running server's catalog, or nil if it has none.
func (m *Monitor) Catalog() *meta.Machine {
	var found *meta.Machine
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if group == CatalogGroup {
			found, _ = r.Machine().(*meta.Machine)
		}
	})
	return found
}

// checkCatalog records new placements in a server's catalog and checks the logs that the server dropped or created in this
// step.
func (ch *Checker) checkCatalog(m *Monitor) {
	d, c := &ch.decisions, m.Catalog()
	ch.founding.formed = ch.founding.formed || c != nil && c.Formed()
	for _, gone := range d.dropped[m.Index] {
		ch.checkDrop(m, c, gone)
	}
	d.dropped[m.Index] = d.dropped[m.Index][:0]
	for _, again := range d.begun[m.Index] {
		// A replica created and removed within one catalog replay has promised nothing.
		ch.Violate("begun-again", "node %d begins replica %d of group %d, whose log it has ended", m.Index, again.id, again.group)
	}
	if c == nil || c.Applied() == d.looked[m.Index] {
		return
	}
	hello := m.Node.Engine().Hello()
	m.CheckFounder(&hello)
	d.looked[m.Index], d.running[m.Index] = c.Applied(), map[ident.Group]uint64{}
	for _, s := range c.All() {
		group := s.Group
		if ch.hidden(group) {
			continue
		}
		for _, r := range slices.Concat(s.Replicas, s.Former) {
			key := replicaKey{group, r.ID}
			if r.Server == m.ID {
				d.running[m.Index][group] = r.ID
			}
			if _, known := d.known[key]; !known {
				d.known[key] = c.Applied()
				d.ids[group] = append(d.ids[group], r.ID)
			}
		}
		if s.Converged > d.settled[group] {
			if d.settled[group] > 0 && !d.reported[placementKey{s.Group, s.Converged}] {
				ch.Violate("settled-early", "group %d: the catalog has settled placement %d, which no server has reported", group, s.Converged)
			}
			d.settled[group] = s.Converged
			ch.markRemoved(s)
		}
	}
}

// markRemoved records the replicas that a settled placement no longer contains.
func (ch *Checker) markRemoved(s *meta.Stream) {
	group := s.Group
	for _, id := range ch.decisions.ids[group] {
		here := slices.ContainsFunc(slices.Concat(s.Replicas, s.Former), func(r meta.Replica) bool { return r.ID == id })
		ch.decisions.left[replicaKey{group, id}] = ch.decisions.left[replicaKey{group, id}] || !here
	}
}

// proposed checks a catalog command that a server forwards to the leader or, as the leader, appends.
func (m *Monitor) proposed(c *command.Command) {
	report, ok := c.Args.(command.ConvergeArgs)
	if !ok || m.Node == nil || m.checker.hidden(report.Group) {
		return
	}
	m.checker.decisions.reported[placementKey{report.Group, report.Placement}] = true
	if catalog := m.Catalog(); catalog != nil {
		if s := catalog.ByGroup(report.Group); s != nil && s.Placement == report.Placement && !m.checker.superseded(s, catalog.Applied()) {
			m.checker.checkSettled(m, s)
		}
	}
}

// superseded reports whether some server has applied a later placement of a stream, or its deletion, than the catalog at index has. One
// server applies that after the others, and a report that it makes meanwhile has no effect.
func (ch *Checker) superseded(s *meta.Stream, index uint64) bool {
	// checkDrop has asked the server's catalog, which cannot be read while it is down.
	dropped := func(r meta.Replica) bool {
		return ch.decisions.ending[ledgerKey{ch.servers[r.Server], ch.disks[r.Server], s.Group}].id == r.ID
	}

	return slices.ContainsFunc(s.Replicas, dropped) || slices.ContainsFunc(ch.machines, func(m *Monitor) bool {
		if m.Node == nil || m.Catalog() == nil {
			return false
		}
		known := m.Catalog().ByGroup(s.Group)
		if known == nil {
			return m.Catalog().Applied() > index
		}
		return known.Placement > s.Placement
	})
}

// checkSettled checks a report that a placement has been reached: the voters must be the wanted replicas, and a majority of
// them must still know that after a restart. The other replicas drop their logs now, so a voter unaware of the change would
// wait for their votes forever.
func (ch *Checker) checkSettled(m *Monitor, s *meta.Stream) {
	group := s.Group
	if !ch.hasMembers(group, s.Replicas) {
		ch.Violate("settled-early", "group %d: node %d reports placement %d, no replica has the members %v", group, m.Index, s.Placement, s.Replicas)
		return
	}
	last, aware := ch.lastChange(group), 0
	for _, r := range s.Replicas {
		id := r.Server
		l := ch.ledgers.logs[ledgerKey{ch.servers[id], ch.disks[id], group}]
		if l != nil && max(l.base, l.hard.Commit) >= last {
			aware++
		}
	}
	if aware <= len(s.Replicas)/2 {
		ch.Violate("settled-early", "group %d: node %d reports placement %d, %d of %d replicas would know after a restart that entry %d made them the members",
			group, m.Index, s.Placement, aware, len(s.Replicas), last)
	}
}

// hasMembers reports whether some replica of a group has the wanted ones as members, all of them voters.
func (ch *Checker) hasMembers(group ident.Group, wanted []meta.Replica) bool {
	for _, known := range ch.raft.seen {
		s := known[group]
		if s == nil || len(s.members) != len(wanted) {
			continue
		}
		same := !slices.ContainsFunc(s.members, func(m replica.Member) bool {
			return m.Learner || !slices.ContainsFunc(wanted, func(r meta.Replica) bool { return r.ID == m.ID })
		})
		if same {
			return true
		}
	}
	return false
}

// lastChange is the index of the newest change of a group's membership that is applied somewhere.
func (ch *Checker) lastChange(group ident.Group) uint64 {
	last := uint64(0)
	for _, c := range ch.decisions.changes[group] {
		if e, ok := ch.ledgers.committed[applied{group, c.index}]; ok && e.term == c.term {
			last = max(last, c.index)
		}
	}
	return last
}

// checkDrop checks that a server drops a replica only when a sufficiently recent catalog no longer places it there.
func (ch *Checker) checkDrop(m *Monitor, c *meta.Machine, gone replicaKey) {
	since, known := ch.decisions.known[gone]
	switch {
	case c == nil:
		ch.Violate("dropped-unasked", "node %d ends the log of group %d and knows no catalog", m.Index, gone.group)
	case known && c.Applied() < since:
		ch.Violate("dropped-unasked", "node %d ends the log of replica %d of group %d by the catalog of index %d, which has it at index %d",
			m.Index, gone.id, gone.group, c.Applied(), since)
	case known:
		s := c.ByGroup(gone.group)
		if s == nil {
			return
		}
		if r, here := s.On(m.ID); here && r.ID == gone.id {
			ch.Violate("dropped-unasked", "node %d ends the log of replica %d of group %d, which the catalog wants", m.Index, gone.id, gone.group)
		}
	}
}

// dropSubmitted records that a server is dropping a log.
func (m *Monitor) dropSubmitted(group ident.Group, l *ledger) {
	if group < firstStream || !m.checker.clustered() {
		return
	}
	d := &m.checker.decisions
	d.begun[m.Index] = slices.DeleteFunc(d.begun[m.Index], func(key replicaKey) bool { return key.group == group })
	if l == nil || l.meta == "" || m.Forgot { // the ledger describes the disk before its silent loss
		return
	}
	gone := replicaKey{group, replicaOf([]byte(l.meta))}
	d.dropped[m.Index] = append(d.dropped[m.Index], gone)
	end := ending{id: gone.id}
	if d.running[m.Index][group] == gone.id {
		end.had = d.looked[m.Index]
	}
	d.ending[ledgerKey{m.Index, m.Wipes, group}] = end
}

// dropSynced checks that the catalog entry which removed a replica is durably committed by the time its log is dropped.
// Otherwise a restart would replay an older catalog and create the replica again, without its votes.
func (m *Monitor) dropSynced(group ident.Group) {
	key := ledgerKey{m.Index, m.Wipes, group}
	end, ok := m.checker.decisions.ending[key]
	if !ok {
		return
	}
	m.checker.decisions.ended[endedKey{key, end.id}] = true
	if c := m.ledger(CatalogGroup); max(c.hard.Commit, c.base) <= end.had {
		m.checker.Violate("end-forgotten", "node %d ends the log of replica %d of group %d, and would know the catalog up to entry %d after a restart, which has it at entry %d",
			m.Index, end.id, group, max(c.hard.Commit, c.base), end.had)
	}
}

// logCreated records that a server creates a log.
func (m *Monitor) logCreated(group ident.Group, data []byte) {
	key, id := ledgerKey{m.Index, m.Wipes, group}, replicaOf(data)
	if d := &m.checker.decisions; id != 0 && d.ended[endedKey{key, id}] {
		d.begun[m.Index] = append(d.begun[m.Index], replicaKey{group, id})
	}
}

// replicaOf returns the replica id in a log's metadata, or 0 if there is none.
func replicaOf(data []byte) uint64 {
	var birth struct {
		Replica json.Number `json:"replica"` // the catalog writes it as a string
	}
	if json.Unmarshal(data, &birth) != nil {
		return 0
	}
	id, _ := strconv.ParseUint(birth.Replica.String(), 10, 64)
	return id
}

// checkEntry checks an entry that is being appended.
func (m *Monitor) checkEntry(group ident.Group, e *wal.Entry) {
	if e.Type != 0 {
		m.checkChange(group, e)
		return
	}
	if group != CatalogGroup || len(e.Data) == 0 || m.Node == nil || m.checker.Leader(group) != m.Index {
		return
	}
	batch, err := command.Read(e.Data)
	if err != nil {
		m.checker.Violate("malformed-entry", "entry %d of the catalog on node %d: %v", e.Index, m.Index, err)
		return
	}
	var c command.Command
	for batch.Next(&c) {
		m.proposed(&c)
	}
}

// checkChange checks a membership change when it is first appended. A removed replica must not be added again, and a learner
// must have the previous change in its log before it is promoted, or it would vote by an outdated membership.
func (m *Monitor) checkChange(group ident.Group, e *wal.Entry) {
	d := &m.checker.decisions
	at := changeAt{e.Index, e.Term}
	if slices.Contains(d.changes[group], at) {
		return // it was proposed elsewhere
	}
	before := changeAt{}
	for _, c := range d.changes[group] {
		if own := m.ledger(group).at(c.index); c.index < e.Index && c.index > before.index && own != nil && own.term == c.term {
			before = c
		}
	}
	d.changes[group] = append(d.changes[group], at)
	c, err := replica.ParseChange(e.Data)
	if err != nil {
		m.checker.Violate("malformed-change", "group %d: entry %d on node %d: %v", group, e.Index, m.Index, err)
		return
	}
	if c.Kind == replica.AddLearner || c.Kind == replica.Promote {
		m.checkJoin(group, c, before)
	}
	for _, member := range c.Switched {
		if member.Learner {
			m.checkJoin(group, replica.Change{Kind: replica.Promote, Member: member}, before)
		}
	}
}

// checkJoin checks a change that adds a member or gives it a vote. before is the change that precedes it.
func (m *Monitor) checkJoin(group ident.Group, c replica.Change, before changeAt) {
	if m.checker.decisions.left[replicaKey{group, c.Member.ID}] {
		m.checker.Violate("brought-back", "group %d: node %d makes replica %d a member, which has been told to leave", group, m.Index, c.Member.ID)
	}
	id := c.Member.Server
	key := ledgerKey{m.checker.servers[id], m.checker.disks[id], group}
	l := m.checker.ledgers.logs[key]
	// The learner's server may have learned before the leader that the stream is deleted, and dropped the log that it had acknowledged.
	ofLearner := func(l *ledger) bool { return l != nil && l.meta != "" && replicaOf([]byte(l.meta)) == c.Member.ID }
	if gone := m.checker.ledgers.dropped[key]; !ofLearner(l) && ofLearner(gone) {
		l = gone
	}
	// The leader cannot know that the learner's disk has silently lost an entry since it was acknowledged.
	if c.Kind == replica.Promote && l != nil && before.index > l.beforeLoss && !l.holds(before.index, before.term) {
		m.checker.Violate("promoted-unaware", "group %d: node %d gives replica %d a vote, which has not entry %d in its log", group, m.Index, c.Member.ID, before.index)
	}
}

// checkServing checks that a server serves a stream only after its catalog has caught up with the commit index at its start.
// The stream may have been deleted or replaced while the server was down.
func (ch *Checker) checkServing(m *Monitor, r *replica.Replica) {
	if r.Group() < firstStream || !r.Serving() || !m.Node.Engine().Serves(r.Group()) {
		return
	}
	if at := ch.decisions.looked[m.Index]; at < ch.decisions.atStart[m.Index] {
		ch.Violate("serves-by-old-catalog", "node %d serves group %d and knows the catalog up to entry %d, %d was committed when it started",
			m.Index, r.Group(), at, ch.decisions.atStart[m.Index])
	}
}
