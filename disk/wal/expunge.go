package wal

import (
	"errors"
	"fmt"
	"slices"

	"weir/disk/vfs"
)

// A compacted entry stays in its file for as long as another group needs the segment, and even in a reused file until appends reach it.
// Retire and Expunge get rid of it. Neither survives a restart, after which the owner begins again.

// Retire continues the log in a new file, and bars all present ones from being reused. On a disk that is nearly full it fails with
// vfs.ErrNoSpace, because these files are the reserve.
func (l *Log) Retire() error {
	if l.err != nil {
		return l.err
	}
	if l.spendable() <= 0 || l.fresh || l.torn != 0 {
		return fmt.Errorf("replace the files of the log: %w", vfs.ErrNoSpace)
	}

	s := &l.spare
	s.retired = s.nextID
	if s.f != nil {
		s.released = append(s.released, segmentRef{id: s.id, size: s.size})
		if err := s.close(); err != nil {
			return l.failed(fmt.Errorf("close segment %d: %w", s.id, err))
		}
	}
	return errors.Join(l.failed(l.endSegment()), l.removeRetired())
}

// Expunge does one piece of removing the files that Retire has barred, as Reclaim does, and reports whether there is more to do. After the
// last, no segment has anything that was compacted, superseded or dropped before Retire, except those that are set aside for damage.
func (l *Log) Expunge(bytes int64) (more bool, err error) {
	if l.err != nil {
		return false, l.err
	}
	if l.id < l.spare.retired || l.fresh || l.torn != 0 {
		return false, fmt.Errorf("replace the files of the log: %w", vfs.ErrNoSpace)
	}
	if more, err := l.relocate(l.spare.retired, bytes); more || err != nil {
		return more, err
	}

	err = l.Sync()
	if err == nil && l.live.segments[0].id < l.spare.retired { // it is one of segmentsKept
		err = l.failed(l.endSegment())
	}
	return false, errors.Join(err, l.removeRetired())
}

// removeRetired durably removes the retired files that have been released.
func (l *Log) removeRetired() error {
	for l.err == nil && slices.ContainsFunc(l.spare.released, l.spare.isRetired) {
		if err := l.removeReleased(); err != nil {
			return err
		}
	}
	if l.err != nil {
		return l.err
	}
	return l.failed(l.fs.SyncDir(l.dir))
}

func (s *spare) isRetired(file segmentRef) bool { return file.id < s.retired }
