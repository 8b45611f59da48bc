package crash

import (
	"slices"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
)

// usesDrafts reports whether the workload with the given seed writes payloads once (msgstore.Draft). The others compress.
func usesDrafts(seed uint64) bool { return memfs.Hash(seed, "drafts")%2 == 0 }

// follows reports whether the workload with the given seed also has drafts whose entries are never applied, as a follower does.
func follows(seed uint64) bool { return usesDrafts(seed) && memfs.Hash(seed, "follower")%3 == 0 }

// appendUnapplied appends the entries of a write with a draft, and does not apply them. The caller then replaces them, as a new leader or
// a snapshot would.
func (s *script) appendUnapplied(w wal.Write) error {
	n, g := s.node, s.node.group(w.Group)
	if !n.drafts || !follows(n.seed) || g.last == 0 || g.behind || s.draw("unapplied", 3) == 0 {
		return nil
	}

	a := s.ledger.of(g.id)
	a.pending = max(a.pending, g.last+uint64(len(w.Entries)))
	writes := []wal.Write{{Group: g.id, Entries: slices.Clone(w.Entries)}}
	drafts := s.draft(writes)
	g.index.AbandonDrafts(g.last + 1)
	return n.persist(writes, drafts...)
}

// draft puts the payloads of most writes into their entries and returns drafts of them. Some predictions are wrong on purpose.
func (s *script) draft(writes []wal.Write) []*msgstore.Draft {
	var drafts []*msgstore.Draft
	for _, w := range writes {
		key := memfs.Hash(s.key, "draft", s.step, uint64(w.Group))
		if !s.node.drafts || key%3 == 0 {
			continue
		}
		g := s.node.group(w.Group)
		var messages []msgstore.DraftMsg
		for i := range w.Entries {
			e := &w.Entries[i]
			c, filling := commandAt(s.node.seed, g.id, e.Index), e.Data[commandBytes:]
			for n := range c.messages {
				m := c.message(n, g.machine.last+1+uint64(len(messages)))
				messages = append(messages, msgstore.DraftMsg{Msg: m, Entry: e.Index, EntryOffset: commandBytes + len(filling)})
				filling = append(append(filling, m.Payload...), byte(n))
			}
			e.Data = c.encode(filling)
		}
		if len(messages) > 0 && key>>8%5 == 0 {
			messages[key>>16%uint64(len(messages))].Time++
		}
		if d := g.index.Draft(messages); d != nil {
			drafts = append(drafts, d)
		}
	}
	return drafts
}

// apply applies the entries of a write. It sometimes erases removed messages, or, with drafts, takes a checkpoint between two entries.
func (s *script) apply(g *group, entries []wal.Entry) error {
	n := s.node
	for _, e := range entries {
		removed := g.apply(e.Index)
		switch key := memfs.Hash(s.key, "applied", uint64(g.id), e.Index); {
		case key%16 == 0 && n.drafts:
			if err := n.save(g); err != nil {
				return err
			}
		case key%2 == 0:
			// The storage syncs a lazy log for a command that erases, but these entries are no commands.
			if n.lazy && len(removed) > 0 {
				if err := n.storage.Sync(); err != nil {
					return err
				}
			}
			for _, loc := range removed {
				n.keep(g)
				n.do(event.Op{Kind: event.Erase, Group: g.id, Loc: loc})
			}
		}
	}
	return nil
}
