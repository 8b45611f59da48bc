package wal

import "fmt"

// A sync of space that has never been written also has to write the file system's journal. So a log writes zeros ahead of its end.
// PrepareNext does that while the log is idle. A log that grows under load is never idle, and each of its appends would wait for zeros and
// for the journal in turn (fillAhead). So it fills its next segment at the same time as it appends to the current one.

// Runner does work on another processor. A *sync.WaitGroup is one.
type Runner interface {
	// Go starts the work, and Wait returns once it has ended.
	Go(work func())
	Wait()
}

// fillRatio is how many zeros are written for each appended byte. The next segment can have twice the size of the current one, or be
// allocated only when half of the current one is used.
const fillRatio = 2

// filling is the state of the zeros that are written beside appends. It belongs to the write between beginFill and endFill.
//
// With pieces of 256 KiB and appends of 64 KiB, for example, owed alternates between 128 KiB and 0, and every second append has a piece.
type filling struct {
	owed int64 // zeros that the appends since the last piece call for; less than a piece between appends
	err  error // of the last piece
}

// pieceBytes returns how many zeros are written at a time.
func (l *Log) pieceBytes() int64 { return min(wholePages(l.limit()/aheadShare), aheadBytesMax) }

// beginFill may start to write zeros to the next segment, beside an append of that size. It returns their number, for endFill.
func (l *Log) beginFill(appendBytes int64) (piece int64) {
	s := &l.spare
	if s.f == nil || s.filled >= l.prewritten() {
		return 0
	}
	// Zeros in the cache would all be left to the first sync of the segment.
	if !s.uncached && !l.opts.Buggify.Now("fill-beside", 50) {
		return 0
	}
	// Appends grow large when they wait for bandwidth, which the zeros would take from them.
	if fillRatio*appendBytes > l.pieceBytes() {
		return 0
	}
	if l.filling.owed += fillRatio * appendBytes; l.filling.owed < l.pieceBytes() {
		return 0
	}

	l.filling.owed %= l.pieceBytes()
	f, at, n := s.f, s.filled, min(l.pieceBytes(), l.prewritten()-s.filled)
	write := func() { _, l.filling.err = f.WriteAt(zeros[:n], at) }
	if l.opts.Beside == nil {
		write()
	} else {
		l.opts.Beside.Go(write)
	}
	return n
}

// endFill waits for the zeros of beginFill. The first append to their segment syncs them. The next append reports a failure that matters.
func (l *Log) endFill(piece int64) {
	if piece == 0 {
		return
	}
	if l.opts.Beside != nil {
		l.opts.Beside.Wait()
	}

	s := &l.spare
	if err := l.filling.err; err != nil {
		if l.err == nil {
			_ = l.failed(fmt.Errorf("prepare segment %d: %w", s.id, err))
		}
		return
	}
	s.filled += piece
	s.size = max(s.size, s.filled)
}
