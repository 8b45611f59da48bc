// Package trialcut checks whether a simulated server would keep its promises if it lost power now.
//
// A missing fsync does harm only if the power fails before some later fsync makes up for it, and random faults seldom hit that moment. A
// trial power cut needs no fault. It takes a copy of what a cut would leave on the disk, recovers the copy with the server's own code, and
// compares the result with what the server has reported as durable. So the simulated disk decides what is durable, and not the server.
//
// A trial changes neither the disk nor the server. Package world chooses its moments.
package trialcut

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"weir/disk/memfs"
	"weir/node/event"
	"weir/node/storage"
)

// Trial is a disk on which power cuts are tried.
type Trial struct {
	// Disk holds the data directory Dir, which the server has opened with Options.
	Disk    *memfs.FS
	Dir     string
	Options storage.Options
	// Key decides which unsynced sectors and names survive, where a strategy leaves that open.
	Key uint64
}

// Cut returns a promise that a crash with this strategy would break, or nil.
func (t Trial) Cut(p *Promises, strategy memfs.Strategy) error {
	_, err := t.crash(strategy).recoverIntact(p)
	return err
}

// KillThenCut tries a kill of the process, a start, and then a power cut. The start can read what the killed process has not synced. It
// relies on that data from then on, so it has to make the data durable. In half of the trials, the writeback of that data has failed.
func (t Trial) KillThenCut(p *Promises) error {
	killed := t.crash(memfs.KeepAll)
	if memfs.Hash(t.Key, "failed writeback")%2 == 0 {
		killed.Disk.FailWriteback(t.Dir, memfs.DrawAftermath(t.Key), nil)
	}
	groups, err := killed.recoverIntact(p)
	if err != nil {
		return fmt.Errorf("after a kill, %w", err)
	}
	if err := killed.Cut(Promised(groups), memfs.LoseAll); err != nil {
		return fmt.Errorf("with a kill and a start before the cut, %w", err)
	}
	return nil
}

// CutAndCorrupt tries a power cut that also corrupts a file at an offset. Recovery may then lose promised data, but has to report that.
func (t Trial) CutAndCorrupt(p *Promises, file string, kind memfs.Rot, offset int64) error {
	cut := t.crash(memfs.LoseAll)
	if cut.Disk.Size(file) > offset {
		if err := cut.Disk.Damage(file, kind, offset); err != nil {
			return err
		}
	}

	groups, mayHideGroups, err := cut.recover()
	if refusesToStart := err != nil; refusesToStart {
		return nil
	}
	reported := func(found *event.Group) bool { return found != nil || mayHideGroups }
	if err := p.check(groups, reported); err != nil {
		// The corruption is to blame only if the same cut without it keeps the promises.
		silent := fmt.Errorf("with %v at offset %d of %s, %w, and recovery does not report that", kind, offset, file, err)
		return cmp.Or(t.Cut(p, memfs.LoseAll), silent)
	}
	return nil
}

// Visible returns the groups that a start reads from the disk as it is, including what is not synced.
func (t Trial) Visible() ([]event.Group, error) {
	groups, _, err := t.crash(memfs.KeepAll).recover()
	return groups, err
}

// crash returns a trial on a copy of what a crash leaves. The copy has no faults, and is never full.
func (t Trial) crash(strategy memfs.Strategy) Trial {
	t.Disk = t.Disk.CrashUnder([]string{t.Dir}, strategy, t.Key)
	t.Disk.SetCapacity(0)
	t.Options.Seed = t.Options.Seed.Derive("trial") // each start needs a new one
	return t
}

// recover opens the data directory, and so changes the disk. It does not close the directory, because closing syncs the log.
func (t Trial) recover() (groups []event.Group, mayHideGroups bool, err error) {
	options := t.Options
	options.Patient = false
	options.Log.BufferBytes = 0 // return all entries at once
	s, groups, err := storage.Open(t.Disk, t.Dir, options)
	if err != nil {
		return nil, false, err
	}
	return groups, s.Hidden() != nil, nil
}

// recoverIntact is recover, but fails unless all promises are kept.
func (t Trial) recoverIntact(p *Promises) ([]event.Group, error) {
	groups, _, err := t.recover()
	if err != nil {
		return nil, fmt.Errorf("the server refuses to start: %w", err)
	}
	return groups, p.check(groups, func(*event.Group) bool { return false })
}

// check returns the first promise that the recovered groups break, or nil. tolerated is asked about each damaged group, and with nil about
// each missing group.
func (p *Promises) check(recovered []event.Group, tolerated func(*event.Group) bool) error {
	for _, id := range slices.Sorted(maps.Keys(p.groups)) {
		var found *event.Group
		if i := slices.IndexFunc(recovered, func(g event.Group) bool { return g.ID == id }); i >= 0 {
			found = &recovered[i]
		}

		var err error
		switch {
		case found != nil && found.Damage == nil:
			err = p.groups[id].check(found)
		case tolerated(found):
		case found == nil:
			err = errors.New("is missing")
		default:
			err = fmt.Errorf("is damaged: %w", found.Damage)
		}
		if err != nil {
			return fmt.Errorf("group %d %w", id, err)
		}
	}
	return nil
}
