package invariant

import (
	"hash/crc32"
	"slices"

	"weir/disk/memfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/replica"
	"weir/node/storage"
	"weir/sim/watch"
	"weir/spec/ident"
)

// ledgerKey names the log of one group on one disk.
type ledgerKey struct {
	machine int
	wipes   uint64
	group   ident.Group
}

// ledger mirrors one group's log on one disk. It is built from the operations submitted to the disk, independently of the
// server's own bookkeeping.
type ledger struct {
	base    uint64 // entries up to here are covered by a checkpoint that was installed
	entries []ledgerEntry
	hard    wal.HardState // the newest one that is durable
	meta    string        // identifies the replica
	// beforeLoss is the last index that was durable before the disk silently lost data. A leader may still rely on it.
	beforeLoss uint64
}

// ledgerEntry is one log entry. An entry lost in a crash stays in the ledger until it is overwritten or the log is
// recovered.
type ledgerEntry struct {
	term   uint64
	sum    uint64
	kind   uint8
	synced bool
	data   []byte
}

// Log returns what a machine's disk holds of a group's log, for a watcher.
func (ch *Checker) Log(node int, group ident.Group) watch.Log {
	l := ch.ledgers.logs[ledgerKey{node, ch.machines[node].Wipes, group}]
	if l == nil {
		return watch.Log{}
	}
	return watch.Log{Base: l.base, N: len(l.entries), At: func(i int) watch.Entry {
		e := &l.entries[i]
		return watch.Entry{Term: e.term, Change: e.kind != 0, Synced: e.synced, Data: e.data}
	}}
}

// at returns the entry with an index.
func (l *ledger) at(index uint64) *ledgerEntry {
	if index <= l.base || index > l.base+uint64(len(l.entries)) {
		return nil
	}
	return &l.entries[index-l.base-1]
}

// holds reports whether the entry, or a checkpoint that covers it, is durable.
func (l *ledger) holds(index, term uint64) bool {
	if index <= l.base {
		return true
	}
	e := l.at(index)
	return e != nil && e.synced && e.term == term
}

// entryKey names an entry of a group: there must be only one with each index and term.
type entryKey struct {
	group       ident.Group
	index, term uint64
}

// entryFacts must be equal in every copy of an entry: its checksum and the term of its predecessor.
type entryFacts struct {
	sum, before uint64
}

// committedEntry identifies the entry applied at an index of a group.
type committedEntry struct {
	term, sum uint64
	by        int    // a machine that applied it
	in        uint64 // the newest term that had a leader then: it was committed in that one or before
}

// ledgers is the simulator's account of all logs.
type ledgers struct {
	logs      map[ledgerKey]*ledger
	dropped   map[ledgerKey]*ledger // of removed replicas, whose messages may still be in flight
	entries   map[entryKey]entryFacts
	committed map[applied]committedEntry
	newest    map[ident.Group]uint64 // the highest index applied anywhere
	drafted   map[entryKey][]byte    // the entries of appends with drafts
}

func newLedgers() ledgers {
	return ledgers{
		logs: map[ledgerKey]*ledger{}, dropped: map[ledgerKey]*ledger{}, entries: map[entryKey]entryFacts{},
		committed: map[applied]committedEntry{}, newest: map[ident.Group]uint64{}, drafted: map[entryKey][]byte{},
	}
}

func (m *Monitor) ledger(group ident.Group) *ledger {
	key := ledgerKey{m.Index, m.Wipes, group}
	l := m.checker.ledgers.logs[key]
	if l == nil {
		l = &ledger{}
		m.checker.ledgers.logs[key] = l
	}
	return l
}

func sumOf(e *wal.Entry) uint64 {
	return uint64(crc32.ChecksumIEEE(e.Data))<<32 | uint64(len(e.Data))<<8 | uint64(e.Type)
}

// Overwrites reports whether a log operation replaces an entry by one of another term. It must be called before Submitted.
func (m *Monitor) Overwrites(op *event.Op) bool {
	for i := range op.Writes {
		write := &op.Writes[i]
		l := m.checker.ledgers.logs[ledgerKey{m.Index, m.Wipes, write.Group}]
		if l == nil || write.Reset || len(write.Entries) == 0 {
			continue
		}
		// Raft writes from the first entry that conflicts.
		first := &write.Entries[0]
		if old := l.at(first.Index); old != nil && old.term != first.Term {
			return true
		}
	}
	return false
}

// Votes reports whether a log operation has a vote that is not durable yet. It must be called before Synced.
func (m *Monitor) Votes(op *event.Op) bool {
	for i := range op.Writes {
		write := &op.Writes[i]
		if !write.HasHardState || write.HardState.Vote == 0 {
			continue
		}
		l := m.checker.ledgers.logs[ledgerKey{m.Index, m.Wipes, write.Group}]
		if l != nil && (l.hard.Term != write.HardState.Term || l.hard.Vote != write.HardState.Vote) {
			return true
		}
	}
	return false
}

// Submitted records a log operation that the server has handed to its disk.
func (m *Monitor) Submitted(op *event.Op) {
	m.checkSubmittedVersion(op)
	m.noteDrafted(op)
	// An append that is retried on a full disk was compared with its predecessor the first time. By now the ledger may hold later
	// appends, which have failed too and are retried after it.
	retried := m.newest.life == uint64(m.Gen) && op.Ticket <= m.newest.ticket
	if !retried && len(op.Writes) > 0 {
		m.newest.life, m.newest.ticket = uint64(m.Gen), op.Ticket
	}
	for i := range op.Writes {
		write := &op.Writes[i]
		m.noteWritten(write)
		if m.checker.hidden(write.Group) {
			m.checkHiddenWrite(write)
			continue
		}
		if write.Drop {
			// The replica is gone; another one of the group may come later, with another id.
			key := ledgerKey{m.Index, m.Wipes, write.Group}
			if l := m.checker.ledgers.logs[key]; l != nil {
				m.checker.ledgers.dropped[key] = l
			}
			m.dropSubmitted(write.Group, m.checker.ledgers.logs[key])
			delete(m.checker.ledgers.logs, key)
			continue
		}
		if write.Meta != nil && write.Group >= firstStream {
			m.logCreated(write.Group, write.Meta)
		}
		l := m.ledger(write.Group)
		if write.Reset {
			l.base, l.entries = write.Compact, nil
		}
		if len(write.Entries) == 0 {
			continue
		}
		first := write.Entries[0].Index
		if first <= l.base {
			continue // An append behind a checkpoint that has been installed meanwhile.
		}
		if end := l.base + uint64(len(l.entries)); first > end+1 {
			// The log begins behind what the ledger knows: the disk was recovered with a checkpoint that covers more.
			l.base, l.entries = first-1, nil
		}
		old := slices.Clone(l.entries[first-l.base-1:])
		l.entries = l.entries[:first-l.base-1]
		for k := range write.Entries {
			e := &write.Entries[k]
			before := uint64(0)
			if old := l.at(e.Index - 1); old != nil && !retried {
				before = old.term
			}
			sum := sumOf(e)
			m.checkLogMatching(entryKey{write.Group, e.Index, e.Term}, entryFacts{sum, before})
			m.checkEntry(write.Group, e)
			m.checkCopyAcks(write.Group, e)
			next := ledgerEntry{term: e.Term, sum: sum, kind: e.Type, data: e.Data}
			if k < len(old) && old[k].term == next.term && old[k].sum == next.sum {
				next.synced = old[k].synced // It is moved to the end of the log; until that is durable the old place counts.
			}
			l.entries = append(l.entries, next)
		}
	}
}

// recovered rebuilds the machine's ledgers from its log after a start, since a crash keeps an unknown part of the writes in
// flight.
func (m *Monitor) recovered() {
	found, err := m.ScanLog(m.Disk)
	if err != nil {
		// An injected failure can strike this scan although the server has read its log. An image of the disk has no such faults.
		found, err = m.ScanLog(m.Disk.CrashUnder([]string{Dir + "/wal", Dir + "/keys"}, memfs.KeepAll, 0))
	}
	if err != nil {
		return // The disk is failing; keep the ledgers unchanged.
	}
	m.forget(&found)
	old := new(storage.OldEntries)
	if m.Disk.Size(Dir+"/upgraded") >= 0 { // the server stamps these entries as it recovers them
		if old, err = storage.ReadOldEntries(m.Disk, Dir); err != nil {
			return
		}
	}
	for i := range found.Groups {
		g := &found.Groups[i]
		if m.checker.hidden(g.ID) {
			continue
		}
		if m.Gen == 1 { // the log was written before this run
			m.checker.raft.commits[g.ID] = max(m.checker.raft.commits[g.ID], g.HardState.Commit)
		}
		l := m.ledger(g.ID)
		m.resolveReferences(g.ID, l, g.Entries) // it finds the submitted entries by the ledger's old base
		if m.Forgot {
			l.base, l.hard = 0, wal.HardState{}
		}
		if l.meta != "" && l.meta != string(g.Meta) && replicaOf([]byte(l.meta)) != replicaOf(g.Meta) {
			l.hard = wal.HardState{} // the write that replaced the replica was in flight at the crash; the new id has not voted
		}
		if l.hard.Term > g.HardState.Term || l.hard.Term == g.HardState.Term && l.hard.Vote != 0 && l.hard.Vote != g.HardState.Vote {
			m.checker.Violate("vote-lost", "group %d on node %d: term %d with a vote for %d was durable, after a start it is term %d with a vote for %d",
				g.ID, m.Index, l.hard.Term, l.hard.Vote, g.HardState.Term, g.HardState.Vote)
		}
		l.hard, l.meta = g.HardState, string(g.Meta)
		old.Stamp(g)
		l.base, l.entries = max(g.Compact, l.base), l.entries[:0]
		for k := range g.Entries {
			if e := &g.Entries[k]; e.Index > l.base {
				l.entries = append(l.entries, ledgerEntry{term: e.Term, sum: sumOf(e), kind: e.Type, synced: true, data: e.Data})
			}
		}
	}
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		l := m.ledger(group)
		for index := r.Applied().Index; l.base < index; l.base++ { // what a checkpoint covers
			l.entries = l.entries[min(1, len(l.entries)):]
		}
	})

	// If a write of the start itself has gone astray, the scan has not seen what the server has recovered. The next one will.
	m.Forgot = m.Forgot && m.Disk.Deceived(Dir+"/wal")
}

// noteDrafted keeps the entries that an operation may write as references to a draft.
func (m *Monitor) noteDrafted(op *event.Op) {
	if len(op.Drafts) == 0 {
		return
	}
	for i := range op.Writes {
		for _, e := range op.Writes[i].Entries {
			m.checker.ledgers.drafted[entryKey{op.Writes[i].Group, e.Index, e.Term}] = e.Data
		}
	}
}

// resolveReferences replaces recovered entries that refer to a draft with the entries that were submitted.
func (m *Monitor) resolveReferences(group ident.Group, l *ledger, entries []wal.Entry) {
	for i := range entries {
		e := &entries[i]
		if submitted := l.at(e.Index); e.Type == storage.EntryReference && submitted != nil && submitted.term == e.Term {
			e.Type, e.Data = submitted.kind, submitted.data
		}
		// A disk that is restored from a copy can bring back an entry that its ledger has dropped.
		if data, ok := m.checker.ledgers.drafted[entryKey{group, e.Index, e.Term}]; ok && e.Type == storage.EntryReference {
			e.Type, e.Data = 0, data
		}
	}
}

// checkLogMatching checks that entries with the same index and term, and their predecessors, are equal in all logs.
func (m *Monitor) checkLogMatching(key entryKey, facts entryFacts) {
	all := m.checker.ledgers.entries
	known, ok := all[key]
	switch {
	case !ok:
		all[key] = facts
	case known.sum != facts.sum:
		m.checker.Violate("log-matching", "group %d: entry %d of term %d on node %d is not what it is elsewhere", key.group, key.index, key.term, m.Index)
	case known.before == 0:
		all[key] = facts
	case facts.before != 0 && known.before != facts.before:
		m.checker.Violate("log-matching", "group %d: entry %d of term %d on node %d follows term %d, elsewhere term %d",
			key.group, key.index, key.term, m.Index, facts.before, known.before)
	}
}

// Synced records that a log operation has become durable.
func (m *Monitor) Synced(op *event.Op) {
	for i := range op.Writes {
		write := &op.Writes[i]
		if m.checker.hidden(write.Group) {
			continue
		}
		l := m.ledger(write.Group)
		if write.Drop {
			l.hard = wal.HardState{} // the removed replica's writes have completed by now
			m.dropSynced(write.Group)
			continue
		}
		for k := range write.Entries {
			if e := l.at(write.Entries[k].Index); e != nil && e.term == write.Entries[k].Term {
				e.synced = true
			}
		}
		if !write.HasHardState {
			continue
		}
		if write.Meta != nil {
			if write.Reset && l.meta != string(write.Meta) {
				l.hard = wal.HardState{} // a new replica starts from its predecessor's state
			}
			l.meta = string(write.Meta)
		}
		old, now := l.hard, write.HardState
		if now.Term < old.Term || now.Term == old.Term && old.Vote != 0 && now.Vote != old.Vote {
			m.checker.Violate("vote-changed", "group %d on node %d: term %d with a vote for %d is followed by term %d with a vote for %d",
				write.Group, m.Index, old.Term, old.Vote, now.Term, now.Vote)
		}
		l.hard = now
	}
}

// appliedEntry accounts for an entry that a replica applied: at one index every replica applies the same one, after a
// leader has committed it.
func (m *Monitor) appliedEntry(at applied) {
	all := &m.checker.ledgers
	e := m.ledger(at.group).at(at.index)
	if e == nil {
		return // It is of a checkpoint, or of a group that keeps no log.
	}
	known, ok := all.committed[at]
	if !ok {
		all.committed[at] = committedEntry{e.term, e.sum, m.Index, m.checker.raft.newest[at.group].term}
		all.newest[at.group] = max(all.newest[at.group], at.index)
		m.checker.raft.due = append(m.checker.raft.due, at)
		return
	}
	if known.term != e.term || known.sum != e.sum {
		m.checker.Violate("applied-differently", "group %d at index %d: node %d applied an entry of term %d, node %d one of term %d",
			at.group, at.index, m.Index, e.term, known.by, known.term)
	}
}
