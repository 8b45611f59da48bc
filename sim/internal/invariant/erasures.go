package invariant

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"weir/disk/wal"
	"weir/model/effect"
	"weir/node/storage"
	"weir/sim/internal/canary"
	"weir/sim/internal/excuse"
	"weir/spec/ident"
)

// An erased message must leave every file of every server, but no client can see whether it has. So clients put canaries into their
// messages. This file records which canaries were erased, and which files may still hold them. search.go searches the disks.
//
// The search can miss a copy in these cases:
//
//   - The message has no canary, or the server has overwritten only the canary. The plan's publishes have one at the start of the payload,
//     and the scenarios "erasures" and "stuck" also put one into the subject and the message ID.
//   - The copy is in a deleted file, in a torn write, in bytes that a power failure would bring back, or on a server that is down.
//   - The server removes the copy late, but within a minute after the run has come to rest. The promised minute begins with the erasure,
//     but the checker does not follow which faults have postponed the work.
//   - The message is also erased in a mirror or source. Both copies have the same canary, so only the first erasure is checked.

// erasures is what the checker knows of erased messages.
type erasures struct {
	stored map[messageKey][]markedPart
	erased map[string]erasure // by canary
	// ordered has the messages whose erasure some server has applied, with or without canaries.
	ordered map[namedMessage]bool
	// wholly has the entries that have erased all removed messages of their stream.
	wholly map[applied]bool
	// written has the entries with a canary that were submitted to any log, whether or not they were committed.
	written []writtenEntry
	// droppedIn is the incarnation in which a server first removed its replica of a stream.
	droppedIn map[ledgerKey]uint32
}

type messageKey struct {
	group ident.Group
	seq   uint64
}

type namedMessage struct {
	stream string
	seq    uint64
}

// markedPart is a canary, with the name of the part of its message.
type markedPart struct{ canary, part string }

// erasure describes the erased message that had a canary.
type erasure struct {
	messageKey
	part  string
	index uint64 // of the entry that erased it
	at    int64
	// appliedBy is the set of machines that have applied that entry.
	appliedBy uint64
}

type writtenEntry struct {
	log   ledgerKey
	index uint64
	data  []byte
}

func newErasures() erasures {
	return erasures{
		stored: map[messageKey][]markedPart{}, erased: map[string]erasure{},
		ordered: map[namedMessage]bool{}, wholly: map[applied]bool{}, droppedIn: map[ledgerKey]uint32{},
	}
}

// noteWritten records the entries that the server hands to its log, and the replicas that it removes.
func (m *Monitor) noteWritten(write *wal.Write) {
	e, log := &m.checker.erasures, ledgerKey{m.Index, m.Wipes, write.Group}
	// A start can repeat a removal that a crash has interrupted.
	if _, earlier := e.droppedIn[log]; write.Drop && !earlier {
		e.droppedIn[log] = m.Gen
	}
	for i := range write.Entries {
		if entry := &write.Entries[i]; canary.AnyIn(entry.Data) {
			e.written = append(e.written, writtenEntry{log, entry.Index, entry.Data})
		}
	}
}

// noteMessages records the canaries that an applied entry has stored or erased, and calls the hooks of the checker.
func (m *Monitor) noteMessages(at applied, effects []effect.Effect) {
	for i := range effects {
		switch f := &effects[i]; {
		case f.Kind == effect.Store:
			m.checker.stamps[stamp{f.Seq, f.Time}] = true
			m.checker.erasures.noteStored(at.group, f)
			if m.checker.OnStored != nil {
				m.checker.OnStored(at.group, f)
			}
		case f.Kind == effect.EraseRemoved:
			m.noteRemovedErased(at, effects[i+1:])
		case f.Kind == effect.Handoff && m.checker.OnHandoff != nil:
			m.checker.OnHandoff(at.group, f)
		case f.Kind == effect.Forget || f.Kind == effect.ForgetSet:
			if f.Kind == effect.Forget && f.Erase {
				m.noteErased(at, f.Seq)
			}
			if m.checker.OnRemoved != nil {
				m.checker.OnRemoved(at.group, f)
			}
		}
	}
}

func (e *erasures) noteStored(group ident.Group, f *effect.Effect) {
	var parts []markedPart
	add := func(part string, data []byte) {
		for c := range canary.In(data) {
			parts = append(parts, markedPart{string(c), part})
		}
	}
	add("subject", f.Subject)
	add("header", f.Header)
	add("payload", f.Payload)

	// A stream that has lost its unsynced end gives the same sequence to another message.
	key := messageKey{group, f.Seq}
	if parts == nil {
		delete(e.stored, key)
		return
	}
	e.stored[key] = parts
}

func (m *Monitor) noteErased(at applied, seq uint64) {
	e, key := &m.checker.erasures, messageKey{at.group, seq}
	if s := m.stream(at.group); s != nil {
		e.ordered[namedMessage{s.Config().Name, seq}] = true
	}
	m.noteCanariesErased(at, key)
}

// noteRemovedErased records the erasure of all messages that have left a stream. later are the remaining effects of the entry.
func (m *Monitor) noteRemovedErased(at applied, later []effect.Effect) {
	s := m.stream(at.group)
	if s == nil {
		return // the server is replaying its log
	}
	m.checker.erasures.wholly[at] = true

	last := s.State().LastSeq
	for key := range m.checker.erasures.stored { // order-free: each message has canaries of its own
		if key.group != at.group || key.seq > last {
			continue
		}
		_, stays := s.Get(key.seq)
		leavesLater := slices.ContainsFunc(later, func(f effect.Effect) bool {
			return f.Kind == effect.Forget && f.Seq <= key.seq && key.seq <= f.LastSeq || f.Kind == effect.ForgetSet && f.Seqs.Contains(key.seq)
		})
		if !stays && !leavesLater {
			m.noteCanariesErased(at, key)
		}
	}
}

func (m *Monitor) noteCanariesErased(at applied, key messageKey) {
	e := &m.checker.erasures
	for _, p := range e.stored[key] {
		first, known := e.erased[p.canary]
		if !known {
			first = erasure{messageKey: key, part: p.part, index: at.index, at: m.checker.world.Now()}
		}
		if first.messageKey == key {
			first.appliedBy |= 1 << m.Index
		}
		e.erased[p.canary] = first
	}
}

// ErasureConfirmed checks that a deletion which was confirmed to a client, and which did not set no_erase, was applied as an erasure.
// Otherwise the search would not look for the message.
func (ch *Checker) ErasureConfirmed(stream string, seq uint64) {
	if !ch.erasures.ordered[namedMessage{stream, seq}] {
		ch.Violate("erasure-ignored", "the erasure of message %d of %s was confirmed, but no server has been told to erase it", seq, stream)
	}
}

// String describes the erased bytes for a finding.
func (e erasure) String() string {
	return fmt.Sprintf("the %s of message %d of group %d, which was erased at %d ms", e.part, e.seq, e.group, e.at/1_000_000)
}

// isQuarantined reports whether a file is kept for the operator, so that the server erases nothing in it.
func isQuarantined(file string) bool {
	in := func(dir string) bool { return strings.HasPrefix(file, Dir+"/"+dir) }
	return in("set-aside/") || in("removed-") || in("dropped/") || strings.HasSuffix(file, ".seg.kept")
}

// whyHolds returns why a file of the server may still have an erased canary, or "".
func (m *Monitor) whyHolds(file, found string) excuse.Name {
	all := &m.checker.erasures
	e := all.erased[found]
	shared := !strings.HasPrefix(file, Dir+"/groups/")

	gen, dropped := all.droppedIn[ledgerKey{m.Index, m.Wipes, e.group}]
	if dropped && strings.HasPrefix(file, Dir+"/wal/") {
		// A server that has removed a replica has no checkpoint left that could remind its next process to rewrite the log.
		restarted := gen != m.Gen
		// The deletion of a stream can overtake its last entries, and a follower cannot tell that it has missed them.
		overtaken := e.appliedBy>>m.Index&1 == 0 && m.knowsOfDeletion(e.group)
		if restarted || overtaken {
			return excuse.ErasedInLog
		}
	}

	// A replica that has left its Raft group gets no more entries, and its server keeps it until the whole move has ended.
	missedErasure := e.appliedBy>>m.Index&1 == 0
	ofReplica := strings.HasPrefix(file, Dir+"/wal/") || strings.HasPrefix(file, Dir+"/"+storage.GroupDir(e.group)+"/")
	if missedErasure && ofReplica && m.awaitsEndOfMove(e.group) {
		return excuse.ErasedOnLeaver
	}

	// An erasure concerns neither the copy in a mirror or source, nor a repeated publish that arrives afterwards and is rejected.
	writtenAgain := slices.ContainsFunc(all.written, func(w writtenEntry) bool {
		otherStream := w.log.group != e.group
		if !otherStream && w.index <= e.index || !bytes.Contains(w.data, []byte(found)) {
			return false
		}
		if shared {
			return w.log.machine == m.Index
		}
		return otherStream && strings.HasPrefix(file, Dir+"/"+storage.GroupDir(w.log.group)+"/")
	})
	if writtenAgain {
		return excuse.ErasedElsewhere
	}
	return ""
}

// awaitsEndOfMove reports whether a stream is moving away from a running server, as far as the catalog of that server says.
func (m *Monitor) awaitsEndOfMove(group ident.Group) bool {
	catalog := m.Catalog()
	if catalog == nil || catalog.ByGroup(group) == nil {
		return false
	}
	_, leaving := catalog.ByGroup(group).FormerOn(m.ID)
	return leaving
}

// knowsOfDeletion reports whether the catalog of a running server no longer has a stream.
func (m *Monitor) knowsOfDeletion(group ident.Group) bool {
	catalog := m.Catalog()
	return catalog != nil && catalog.ByGroup(group) == nil
}
