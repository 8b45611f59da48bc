package storage

import (
	"slices"

	"weir/disk/wal"
	"weir/node/event"
)

// Replay implements event.Replayer for the groups that Open has returned. It may be used until End, and before any call of Do.
type Replay struct{ s *Storage }

// Replay returns the storage as a starting engine needs it.
func (s *Storage) Replay() Replay { return Replay{s} }

// Read implements event.Replayer.
func (r Replay) Read(g *event.Group, index uint64) ([]wal.Entry, error) {
	if err := r.s.interrupted(); err != nil {
		return nil, err
	}
	entries, _, err := r.s.readUnread(g, index)
	r.s.oldEntries.Stamp(&wal.Group{ID: g.ID, Entries: entries})
	return entries, err
}

// OnlyCommands implements event.Replayer.
func (Replay) OnlyCommands(g *event.Group) bool { return g.Log.Unread.Types&^EntryReference == 0 }

// Keep implements event.Replayer.
func (r Replay) Keep(op *event.Op) { r.s.keep(op) }

// End closes the files that Read has opened.
func (r Replay) End() error { return r.s.log.EndRecovery() }

// readUnread is wal.Unread.Read with the references resolved.
func (s *Storage) readUnread(g *event.Group, index uint64) ([]wal.Entry, []FoundDraft, error) {
	entries, err := g.Log.Unread.Read(index)
	if err != nil {
		return nil, nil, err
	}
	drafts, err := ResolveReferences(s.fs, s.dir, &wal.Group{ID: g.ID, Entries: entries}, g.Checkpoint.Index)
	return entries, drafts, err
}

// findDrafts is ResolveReferences for a recovered group. Of unread entries it only verifies the payloads.
func (s *Storage) findDrafts(g *event.Group) (drafts []FoundDraft, err error) {
	unread := g.Log.Unread
	if unread == nil || unread.Types&EntryReference == 0 {
		return ResolveReferences(s.fs, s.dir, &g.Log, g.Checkpoint.Index)
	}

	for index := max(unread.First, g.Checkpoint.Index+1); index <= unread.Last; {
		entries, found, err := s.readUnread(g, index)
		if err != nil {
			return nil, err
		}
		drafts = append(drafts, found...)
		index += uint64(len(entries))
	}
	return slices.Compact(drafts), nil
}
