package crash

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/spec/ident"
)

// In one of forgersShare workloads, a client publishes forged log frames for the exact offsets at which they will be stored. It knows
// everything but the secrets: it runs an identical server and copies the frames that a write to another group produces there.
const forgersShare = 3

const forgedBytes = 700 // of an entry, so that some sectors hold nothing else

// forge replaces the filling of one of the entries by forged frames.
func (s *script) forge(writes []wal.Write) error {
	w := &writes[s.draw("forger", uint64(len(writes)))]
	if len(w.Entries) == 0 {
		return nil
	}
	e := &w.Entries[len(w.Entries)-1]
	c := commandAt(s.node.seed, w.Group, e.Index)
	marker := fmt.Appendf(nil, "marker of a client, %d", s.step)
	e.Data = c.encode(append(marker, make([]byte, forgedBytes-len(marker))...))
	segment, at, err := s.whereTo(writes, marker)
	if err != nil {
		return err
	}
	victim := s.node.groups[s.draw("victim", uint64(len(s.node.groups)))].id
	filling, err := s.frames(segment, at, victim)
	if err == nil {
		e.Data = c.encode(filling)
	}
	return err
}

// whereTo returns the place in the log that the marker in the writes would get, found out on a copy of the disk.
func (s *script) whereTo(writes []wal.Write, marker []byte) (segment uint64, at int64, err error) {
	disk := s.disk.Crash(memfs.KeepAll, 0)
	options := s.options.Log
	log, _, err := wal.Open(disk, dir+"/wal", options)
	if err == nil {
		err = log.Append(slices.Clone(writes))
	}
	if err != nil {
		return 0, 0, fmt.Errorf("forger: %w", err)
	}
	segment = log.Stats().Segment
	data, err := vfs.ReadFile(disk, fmt.Sprintf("%s/wal/%016x.seg", dir, segment))
	return segment, int64(bytes.Index(data, marker)), err
}

// frames returns what a log has at a place that was written for the victim.
func (s *script) frames(segment uint64, at int64, victim ident.Group) ([]byte, error) {
	disk := memfs.New(memfs.Options{})
	options := wal.Options{SegmentBytes: 1 << 20, FirstSegment: segment}
	log, _, err := wal.Open(disk, "wal", options)
	if err != nil {
		return nil, err
	}
	own := wal.Write{Group: 1 << 50, Meta: []byte("m"), Entries: []wal.Entry{{Index: 1, Term: 1}}}
	if gap := at - log.Stats().Offset; gap > 0 {
		own.Entries[0].Data = make([]byte, gap)
	}
	stolen := wal.Write{Group: victim, HasHardState: true, HardState: wal.HardState{Term: 99, Vote: 9}, Meta: []byte("forged")}
	if err := log.Append([]wal.Write{own}); err != nil {
		return nil, err
	}
	from := log.Stats().Offset
	err = errors.Join(log.Append([]wal.Write{stolen}), log.Close())
	data, readErr := vfs.ReadFile(disk, fmt.Sprintf("wal/%016x.seg", segment))
	if err = errors.Join(err, readErr); err != nil || from < at {
		return make([]byte, forgedBytes), err
	}
	filling := append(make([]byte, from-at), data[from:]...)
	return filling[:min(len(filling), forgedBytes)], nil
}
