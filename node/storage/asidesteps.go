package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"weir/disk/vfs"
	"weir/node/event"
	"weir/spec/ident"
)

// The two halves of setting a group aside run in any order, and neither is of use alone. They record their steps, so that the next start
// can bring them together. The new directory itself cannot tell, since the operator may have changed it.

// asideStepsDir has an empty directory for each step since the last start, named after the new store and the step.
const asideStepsDir = "aside-steps"

const (
	asideBegun      = ".begun"
	asideLogCopied  = ".copied"
	asideFilesMoved = ".moved"
)

func (s *Storage) recordAsideStep(a *event.Aside, step string) error {
	return vfs.MakeDir(s.plainFS, path.Join(s.dir, asideStepsDir, path.Base(path.Dir(a.Dir))+step))
}

// settleAsides completes or undoes what a crash has interrupted, and forgets all steps.
func (s *Storage) settleAsides() error {
	dir := path.Join(s.dir, asideStepsDir)
	steps, err := s.plainFS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	slices.Sort(steps) // asideBegun is forgotten first, which voids the others
	for _, step := range steps {
		if store, begun := strings.CutSuffix(step, asideBegun); begun {
			if err := s.settleAside(store, steps); err != nil {
				return fmt.Errorf("finish setting %s aside: %w", store, err)
			}
		}
		if err := errors.Join(s.plainFS.Remove(path.Join(dir, step)), s.plainFS.SyncDir(dir)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Storage) settleAside(store string, steps []string) error {
	id, err := strconv.ParseUint(store[strings.LastIndexByte(store, '-')+1:], 16, 64)
	if err != nil {
		return err
	}
	group, aside := ident.Group(id), path.Join(s.dir, event.AsideDir(store))
	took := func(step string) bool {
		_, found := slices.BinarySearch(steps, store+step)
		return found
	}

	switch {
	case !took(asideLogCopied):
		// The log still has the group, which will be set aside anew.
		if err := errors.Join(s.moveGroup(group, aside, s.dir), s.moveDrafts(group, aside, s.dir)); err != nil {
			return err
		}
		return s.moveDir(path.Dir(aside), path.Dir(aside)+"-interrupted")
	case !took(asideFilesMoved):
		return s.moveGroup(group, s.dir, aside)
	}
	return nil
}

// moveGroup moves the files of a group from one data directory to another.
func (s *Storage) moveGroup(id ident.Group, from, to string) error {
	return s.moveDir(path.Join(from, GroupDir(id)), path.Join(to, GroupDir(id)))
}

// moveDir durably renames a directory. It does nothing if that is missing, or the new name is taken.
func (s *Storage) moveDir(from, to string) error {
	if _, err := s.plainFS.List(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if _, err := s.plainFS.List(to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := vfs.MakeDir(s.plainFS, path.Dir(to)); err != nil {
		return err
	}
	if err := s.plainFS.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(s.plainFS.SyncDir(path.Dir(to)), s.plainFS.SyncDir(path.Dir(from)))
}
