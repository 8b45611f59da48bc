package wal

import (
	"errors"
	"fmt"

	"weir/disk/vfs"
)

// freeFactor is how many times its size must be free for a segment to be larger than the reserve.
const freeFactor = 8

// pace chooses the size of the next segment.
type pace struct {
	segmentBytes int64 // for its appends
	tableBytes   int64 // for its header and table: what those of the current segment take
	load         int64 // appended since segmentBytes last changed
}

func wholePages(bytes int64) int64 { return (bytes + pageBytes - 1) / pageBytes * pageBytes }

func (l *Log) current() *segmentRef { return &l.live.segments[len(l.live.segments)-1] }

// limit returns the offset at which the current segment is meant to end.
func (l *Log) limit() int64 {
	if l.opts.ReserveBytes == 0 {
		return l.opts.SegmentBytes
	}
	return max(l.current().size, l.opts.ReserveBytes)
}

// fits reports whether an append of that size belongs in the current segment.
func (l *Log) fits(bytes int64) bool {
	if l.opts.ReserveBytes > 0 && bytes > l.tailRoom() && bytes <= l.spareRoom() {
		return false // the disk may have no space to extend the file
	}
	return l.off+bytes <= l.limit()
}

func (l *Log) tailRoom() int64 { return l.current().size/pageBytes*pageBytes - l.off }

func (l *Log) spareRoom() int64 {
	if l.spare.f == nil {
		return 0
	}
	return l.spare.size/pageBytes*pageBytes - wholePages(l.pace.tableBytes)
}

// prewritten returns how much of the next segment is written in advance.
func (l *Log) prewritten() int64 {
	if l.opts.ReserveBytes == 0 {
		return l.opts.SegmentBytes
	}
	return l.spare.size
}

// Room returns how many bytes of appends fit into space that the log's files already have. It is below ReserveBytes only on a full disk. A
// file system that copies on write needs new space all the same.
func (l *Log) Room() int64 { return max(0, l.tailRoom(), l.spareRoom()) }

// ReserveBytes returns the effective Options.ReserveBytes.
func (l *Log) ReserveBytes() int64 { return l.opts.ReserveBytes }

// SegmentBytes returns the size that new segments have at the current load.
func (l *Log) SegmentBytes() int64 { return l.pace.segmentBytes }

// FileBytes returns the size of all files of segments, whether they are live or not.
func (l *Log) FileBytes() (bytes int64) {
	for i := range l.live.segments {
		bytes += l.live.segments[i].size
	}
	for i := range l.spare.released {
		bytes += l.spare.released[i].size
	}
	if l.spare.f != nil {
		bytes += l.spare.size
	}
	return bytes
}

// NoteLoad counts bytes towards the growth of segments. Append does that for its own; the owner adds those that it has stored elsewhere, but
// would have appended on a full disk.
func (l *Log) NoteLoad(bytes int64) {
	p := &l.pace
	p.load += bytes
	if p.load >= p.segmentBytes {
		p.segmentBytes = min(2*p.segmentBytes, l.opts.SegmentBytes)
		p.load = 0
	}
}

// Secure allocates the next segment if Room has become small. The owner calls it after each Append. A full disk is no error: Room shows it.
func (l *Log) Secure() error {
	// Waiting for half a segment gives an older one time to be released, and that one need not be written in advance.
	if l.err != nil || l.opts.ReserveBytes == 0 || l.Room() >= max(l.opts.ReserveBytes, l.pace.segmentBytes/2) {
		return l.err
	}
	_ = l.failed(l.prepareSpare())
	return l.err
}

func (l *Log) prepareSpare() error {
	if err := l.takeSpare(); err != nil {
		return err
	}
	return l.resizeSpare()
}

// resizeSpare gives the file of the next segment the size for the current load, or a smaller one on a disk that is nearly full.
func (l *Log) resizeSpare() error {
	if l.opts.ReserveBytes == 0 {
		return nil
	}
	s := &l.spare
	if l.pace.segmentBytes > max(l.opts.ReserveBytes, s.size) {
		if free, err := l.fs.Free(); err == nil {
			l.Yield(free)
		}
	}
	size := l.pace.segmentBytes + wholePages(l.pace.tableBytes)
	var err error
	switch {
	case s.size < size:
		err = l.growSpare(size)
	case s.size >= 2*size-pageBytes:
		err = s.f.Truncate(size)
	default:
		return nil
	}
	now, sizeErr := s.f.Size()
	if sizeErr == nil {
		s.size = now
		s.filled = min(s.filled, now)
	}
	if err = errors.Join(err, sizeErr); err != nil {
		return fmt.Errorf("give segment %d a size of %d bytes: %w", s.id, size, err)
	}
	return nil
}

// Yield makes new segments smaller, as far as they would take much of the given free space.
func (l *Log) Yield(free int64) {
	p := &l.pace
	for l.opts.ReserveBytes > 0 && p.segmentBytes > l.opts.ReserveBytes && free < freeFactor*p.segmentBytes {
		p.segmentBytes = max(wholePages(p.segmentBytes/2), l.opts.ReserveBytes)
	}
}

func (l *Log) growSpare(size int64) error {
	err := vfs.Allocate(l.spare.f, size)
	if errors.Is(err, errors.ErrUnsupported) {
		return l.fill(size - l.spare.filled)
	}
	return err
}

// Trim returns to segments of the smallest size, and moves the end of the log into one of them, so that all older ones are released as soon as
// no group needs their entries. On a full disk it does what it can without reducing Room below the reserve.
func (l *Log) Trim() error {
	if l.err != nil || l.opts.ReserveBytes == 0 {
		return l.err
	}
	l.pace.segmentBytes = l.opts.ReserveBytes
	l.pace.load = 0
	var err error
	for i := 0; i < segmentsKept && err == nil && !l.fresh && l.torn == 0; i++ {
		err = l.endSegment()
	}
	_ = l.failed(err)
	return l.Secure()
}

// endSegment starts the next segment, if it has its full size, and cuts the unused rest off the current one.
func (l *Log) endSegment() error {
	if err := l.prepareSpare(); err != nil {
		return err
	}
	id, size := l.id, wholePages(l.off)
	if err := l.startSegment(); err != nil {
		return err
	}
	ended := &l.live.segments[len(l.live.segments)-2]
	if ended.size <= size {
		return nil
	}
	f, err := l.fs.Open(l.path(segmentName(id)))
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close())
	}
	if err != nil {
		return fmt.Errorf("cut the rest off segment %d: %w", id, err)
	}
	ended.size = size
	return nil
}

// Shed removes the released files that are not needed as the next segment, without waiting for PrepareNext to do so.
func (l *Log) Shed() error {
	l.reclaim.failed = 0 // it may have lacked space
	if l.err == nil && len(l.spare.released) > 0 {
		_ = l.failed(l.prepareSpare())
	}
	for l.err == nil && l.spare.f != nil && len(l.spare.released) > 0 {
		if err := l.removeReleased(); err != nil {
			break
		}
	}
	return l.err
}
