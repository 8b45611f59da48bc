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
	if errors.Is(written, vfs.ErrNoSpace) {
		return fmt.Errorf("checkpoint %d: %w: %w", s.generation, errOnlySynced, written)
	}
	if written != nil {
		return fmt.Errorf("write the last update of checkpoint %d again: %w", s.generation, written)
	}

	err = read(s.fs, s.dir, s.generation, s.checkLast)
	s.unconfirmed = err != nil
	return err
}

var errOnlySynced = errors.New("cannot write its last update again")

// confirmOrSync is confirm for callers that make room, or must work without any. A full file system that copies on write refuses even to
// overwrite, and there the sync has to do.
func (s *Store) confirmOrSync() error {
	if err := s.confirm(); !errors.Is(err, errOnlySynced) {
		return err
	}
	return nil
}

// checkLast verifies the frames of the last update.
func (f *file) checkLast(r *reader) error {
	for at := f.last.start; at < f.end; {
		frame, err := r.frame(f.key, at)
		if err != nil {
			return fmt.Errorf("checkpoint %d has changed at offset %d since it was loaded: %w", f.generation, at, ErrCorrupt)
		}
		at = frame.End
	}
	return nil
}
