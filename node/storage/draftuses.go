package storage

import (
	"path"
	"slices"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/fields"
	"weir/spec/ident"
)

// A draft normally passes to the files of its stream when its entries are applied. In a replicated stream that may never happen, because
// a new leader can replace the entries, and a snapshot can skip them. The file must go all the same, since it takes space and may hold
// messages that are erased later. So the writer of the log follows the references that it has written, and removes a draft that is still
// there when the log is compacted past the last of them.

// draftUse says how long the log needs a draft.
type draftUse struct {
	id    msgstore.DraftID
	until uint64 // no entry after this index refers to the draft
}

// draftUses has the drafts that the log may refer to, by group. It belongs to the writer of the log.
type draftUses map[ident.Group][]draftUse

func (u *draftUses) add(id msgstore.DraftID, until uint64) {
	if *u == nil {
		*u = draftUses{}
	}
	(*u)[id.Group] = append((*u)[id.Group], draftUse{id: id, until: until})
}

// follow takes account of the entries that a write has replaced and added.
func (u draftUses) follow(w *wal.Write) {
	uses := u[w.Group]
	for i := range uses {
		if w.Reset {
			uses[i].until = 0
		} else if len(w.Entries) > 0 {
			uses[i].until = min(uses[i].until, w.Entries[0].Index-1)
		}
	}

	for _, e := range w.Entries {
		if e.Type != EntryReference {
			continue
		}
		r := fields.NewReader(e.Data)
		id := readDraftID(&r, w.Group)
		if at := slices.IndexFunc(uses, func(use draftUse) bool { return use.id == id }); at >= 0 {
			uses[at].until = e.Index
		}
	}
}

// takeUnused forgets the drafts that the log does not need after the given writes, and returns the names of their files.
func (u draftUses) takeUnused(writes []wal.Write) (names []string) {
	// All writes come first, because a later one may be the first to refer to a draft.
	for i := range writes {
		u.follow(&writes[i])
	}
	for i := range writes {
		w := &writes[i]
		if w.Drop {
			delete(u, w.Group) // dropDrafts removes the files
		}
		if w.Compact == 0 {
			continue
		}

		u[w.Group] = slices.DeleteFunc(u[w.Group], func(use draftUse) bool {
			unused := use.until <= w.Compact
			if unused {
				names = append(names, use.id.FileName())
			}
			return unused
		})
		if len(u[w.Group]) == 0 {
			delete(u, w.Group)
		}
	}
	return names
}

// removeUnusedDrafts removes the drafts that an append has made unnecessary. If that fails, the next start removes them. The error is
// that of syncing the log.
func (s *Storage) removeUnusedDrafts(appended []wal.Write) error {
	if len(s.draftUses) == 0 {
		return nil
	}
	unused := s.draftUses.takeUnused(appended)
	if len(unused) == 0 {
		return nil
	}

	// Nearly all of them have become blocks.
	dir := path.Join(s.dir, draftsDir)
	left, _ := s.fs.List(dir)
	left = slices.DeleteFunc(left, func(name string) bool { return !slices.Contains(unused, name) })
	if len(left) > 0 && s.options.Log.Lazy {
		// A power cut could otherwise bring the references back.
		if err := s.log.Sync(); err != nil {
			return err
		}
	}
	for _, name := range left {
		_ = s.fs.Remove(path.Join(dir, name))
	}
	return nil
}
