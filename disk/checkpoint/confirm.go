package checkpoint

import (
	"errors"
	"fmt"

	"weir/disk/vfs"
)

// That Load can read an update does not show that the device has it: its writer may have been killed before the sync, or the sync may have
// failed. Only the last update of a file is in doubt, since nothing is appended behind one that is not durable; and not the first, since a file
// is synced before it gets its name.

// confirm makes the last update durable if it is in doubt. The error wraps ErrCorrupt if it has vanished since Load.
func (s *Store) confirm() error {
	if !s.unconfirmed {
		return nil
	}

	f, err := s.fs.Open(s.path(fileName(s.generation)))
	if err != nil {
		return fmt.Errorf("open checkpoint %d: %w", s.generation, err)
	}
	written := vfs.WriteAgain(f, s.last.start, s.end)
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("sync checkpoint %d: %w", s.generation, err)
	}
	if written != nil && !errors.Is(written, vfs.ErrNoSpace) {
		return fmt.Errorf("write the last update of checkpoint %d again: %w", s.generation, written)
	}
	if err := s.confirmUpdate(s.last.start, s.end); err != nil {
		return err
	}
	if written != nil {
		return fmt.Errorf("checkpoint %d: %w: %w", s.generation, errOnlySynced, written)
	}
	s.unconfirmed = false
	return nil
}

// confirmUpdate makes sure that the device has the update at [from, to), which was written over pages in doubt and synced.
func (s *Store) confirmUpdate(from, to int64) error {
	if err := s.Close(); err != nil {
		return err
	}
	if _, err := vfs.Confirm(s.fs, s.path(fileName(s.generation)), s.path(temporaryName), from, to); err != nil {
		s.settled = false
		return fmt.Errorf("confirm the last update of checkpoint %d: %w", s.generation, err)
	}
	return read(s.fs, s.dir, s.generation, func(r *reader) error { return s.checkFrames(r, from, to) })
}

// LoadFromDevice is Load and Sync for a store whose Sync has failed. It gives up an update that only the cache has, as a power loss would.
func (s *Store) LoadFromDevice() (State, error) {
	if err := s.open(); err != nil {
		return State{}, err
	}
	vfs.Evict(s.f, 0, vfs.EndOfFile)
	if err := s.Close(); err != nil {
		return State{}, err
	}
	state, err := s.Load()
	if err != nil {
		return State{}, err
	}
	return state, s.Sync()
}

var errOnlySynced = errors.New("cannot write its last update again")

// confirmOrSync is confirm for callers that make room, or must work without any. A full file system that copies on write refuses even to
// overwrite, and there the check of the device has to do.
func (s *Store) confirmOrSync() error {
	if err := s.confirm(); !errors.Is(err, errOnlySynced) {
		return err
	}
	return nil
}

// checkFrames verifies the frames in [from, to).
func (f *file) checkFrames(r *reader, from, to int64) error {
	for at := from; at < to; {
		frame, err := r.frame(f.key, at)
		if err != nil {
			return fmt.Errorf("checkpoint %d has changed at offset %d since it was loaded: %w", f.generation, at, ErrCorrupt)
		}
		at = frame.End
	}
	return nil
}
