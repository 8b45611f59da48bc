package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"weir/disk/checkpoint"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/event"
	"weir/spec/ident"
)

// A group is set aside in two halves, one for each worker: copyAsides writes a data directory with its log, before the append that drops
// it, and moveGroupAside adds its checkpoint and blocks.

const (
	// asideSegmentBytes is the size of the segments of a log that is set aside.
	asideSegmentBytes = 64 << 10
	// asidePieceBytes is about how much of a log is read or copied at a time. A server that ran out of memory here would do so at every start.
	asidePieceBytes = 2 << 20
)

// copyAsides completes the log's half for all groups that wait for it. After an error it can be repeated.
func (s *Storage) copyAsides() (err error) {
	if len(s.asides) == 0 {
		return nil
	}
	found, err := s.log.Rescan(asidePieceBytes)
	if err != nil {
		return fmt.Errorf("read the log to set streams aside: %w", err)
	}
	defer func() { err = errors.Join(err, s.log.EndRecovery()) }()

	for ; len(s.asides) > 0; s.asides = s.asides[1:] {
		a := &s.asides[0]
		err := s.copyLogAside(a, found.Groups)
		// The log waits for this, and with it the purge that would make room.
		if errors.Is(err, vfs.ErrNoSpace) && s.logReserve.held && s.logReserve.giveUp() == nil {
			err = s.copyLogAside(a, found.Groups)
		}
		if err != nil {
			return fmt.Errorf("set group %d aside in %s: %w", a.Group, a.Dir, err)
		}
	}
	return nil
}

func (s *Storage) copyLogAside(a *event.Aside, intact []wal.Group) error {
	if err := s.recordAsideStep(a, asideBegun); err != nil {
		return err
	}
	// If its log is damaged, only its other files can be kept.
	if at := slices.IndexFunc(intact, func(g wal.Group) bool { return g.ID == a.Group }); at >= 0 {
		if err := s.copyAside(a, &intact[at]); err != nil {
			return err
		}
	}
	return s.recordAsideStep(a, asideLogCopied)
}

func (s *Storage) copyAside(a *event.Aside, g *wal.Group) error {
	dir := path.Join(s.dir, a.Dir)
	if err := vfs.MakeDir(s.plainFS, path.Join(dir, draftsDir)); err != nil {
		return err
	}
	for _, name := range append([]string{IdentityFile, formatFile, upgradedFile}, keyFiles[:]...) {
		data, err := vfs.ReadFile(s.plainFS, path.Join(s.dir, name))
		if err == nil {
			err = replaceFile(s.plainFS, path.Join(dir, name), data)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	s.asideAttempts++ // no secret is used twice
	seed := s.options.Seed.Derive(fmt.Sprint("aside ", s.asideAttempts))
	catalog := checkpoint.NewStore(s.logFS, path.Join(dir, GroupDir(meta.Group), "checkpoint"), meta.Group, record.NewSource(seed))
	if err := errors.Join(catalog.Write(a.Catalog), catalog.Close()); err != nil {
		return err
	}

	log, _, err := wal.Open(s.logFS, path.Join(dir, logDir), wal.Options{SegmentBytes: asideSegmentBytes, Seed: seed.Derive("log")})
	if err != nil {
		return err
	}
	if err := errors.Join(writeAsideLog(log, a, g), log.Close()); err != nil {
		return err
	}
	return s.moveDrafts(a.Group, s.dir, dir)
}

// writeAsideLog writes the log of a group that has only ever had one member, and that of its catalog.
func writeAsideLog(log *wal.Log, a *event.Aside, g *wal.Group) error {
	err := log.Append([]wal.Write{
		{Group: meta.Group, Reset: true, Meta: a.CatalogMeta, Compact: a.Catalog.Index, HasHardState: true, HardState: wal.HardState{Term: a.Catalog.Term}},
		{Group: g.ID, Reset: true, Meta: a.Meta, Compact: g.Compact, HasHardState: true, HardState: wal.HardState{Term: g.HardState.Term}},
	})
	if g.Unread == nil {
		return err
	}

	for index := g.Unread.First; index <= g.Unread.Last && err == nil; {
		var entries []wal.Entry
		if entries, err = readAsidePiece(g.Unread, index); err == nil {
			err = log.Append([]wal.Write{{Group: g.ID, Entries: entries}})
		}
		index += uint64(len(entries))
	}
	return err
}

// readAsidePiece returns entries from an index on, with empty ones in place of changes of members.
func readAsidePiece(unread *wal.Unread, index uint64) (entries []wal.Entry, err error) {
	for bytes := 0; bytes < asidePieceBytes && index <= unread.Last; {
		record, err := unread.Read(index)
		if err != nil {
			return nil, err
		}

		for _, e := range record {
			if changesMembers := e.Type != 0 && e.Type != EntryReference; changesMembers {
				e.Type, e.Data = 0, nil
			}
			entries = append(entries, e)
			bytes += len(e.Data)
		}
		index += uint64(len(record))
	}
	return entries, nil
}

// moveDrafts moves the drafts of a group from one data directory to another.
func (s *Storage) moveDrafts(id ident.Group, from, to string) error {
	from, to = path.Join(from, draftsDir), path.Join(to, draftsDir)
	names, err := s.plainFS.List(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(names) == 0 {
		return nil
	}

	for _, name := range names {
		if !strings.HasPrefix(name, fmt.Sprintf("%x-", id)) {
			continue
		}
		// A draft that is gone has just become a block.
		if err := s.plainFS.Rename(path.Join(from, name), path.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.plainFS.SyncDir(to)
}

// moveGroupAside moves the directory of a group whose files are closed.
func (s *Storage) moveGroupAside(a *event.Aside) error {
	if err := s.recordAsideStep(a, asideBegun); err != nil {
		return err
	}
	if err := s.moveGroup(a.Group, s.dir, path.Join(s.dir, a.Dir)); err != nil {
		return err
	}
	return s.recordAsideStep(a, asideFilesMoved)
}
