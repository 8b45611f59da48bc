package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// ReadBackError is how Reclaim and Expunge report entries that are damaged or unreadable. An owner that has applied them should save its
// state and compact the group, because a restart would lose them.
type ReadBackError struct {
	Group ident.Group
	Err   error
}

// Error implements error.
func (e *ReadBackError) Error() string {
	return fmt.Sprintf("read the entries of group %d: %v", e.Group, e.Err)
}

// Unwrap returns the cause.
func (e *ReadBackError) Unwrap() error { return e.Err }

// readBack reads about that many bytes for a relocation, and reports whether it has seen all records of its groups.
func (l *Log) readBack(r *relocation, bytes int64) (complete bool, err error) {
	for {
		end, ok := r.seek()
		if !ok || bytes <= 0 {
			return !ok, nil
		}

		from := r.cursor
		if err := l.readFrames(r, min(end, from.Offset+wholePages(bytes)), end); err != nil {
			return false, fmt.Errorf("read segment %d at %d: %w", from.Segment, from.Offset, err)
		}
		bytes -= r.cursor.Offset - from.Offset
	}
}

// seek moves the cursor over what holds no record of the groups, and returns where their last one in its segment ends.
func (r *relocation) seek() (end int64, ok bool) {
	var next record.Place
	for _, g := range r.groups {
		for _, s := range g.spans {
			switch {
			case !before(r.cursor, record.Place{Segment: s.segment, Offset: s.to}):
			case !ok || s.segment < next.Segment:
				next, end, ok = record.Place{Segment: s.segment, Offset: s.from}, s.to, true
			case s.segment == next.Segment:
				next.Offset, end = min(next.Offset, s.from), max(end, s.to)
			}
		}
	}

	if before(r.cursor, next) {
		r.cursor = next
	}
	return end, ok
}

// readFrames takes the frames that begin between the cursor and until. None of them reaches beyond end. It steps over damage, which may be
// to the record of any group.
func (l *Log) readFrames(r *relocation, until, end int64) (err error) {
	key := l.live.find(r.cursor.Segment).key
	f, err := l.fs.Open(l.path(segmentName(r.cursor.Segment)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	start := r.cursor.Offset
	data := r.read(f, start, min(until+record.HeaderBytes, end))
	for r.cursor.Offset < until {
		at := r.cursor.Offset
		frame, bad := key.Next(data[at-start:], at, 0)
		if frame.End > start+int64(len(data)) && frame.End <= end {
			frame, bad = key.Next(r.read(f, at, frame.End), at, 0)
		}
		if bad != nil {
			r.cursor.Offset += record.Align
			continue
		}

		if frame.Type == frameGroup {
			r.take(frame.Payload)
		}
		r.cursor.Offset = frame.End
	}
	return nil
}

// read is readAround, and keeps its error.
func (r *relocation) read(f vfs.File, from, to int64) []byte {
	data, err := readAround(f, from, to)
	r.unreadable = cmp.Or(err, r.unreadable)
	return data
}

// readAround returns the bytes [from, to) of a segment. As in a scan, a page is zeros from where it cannot be read. The error is that of
// the last such page.
func readAround(f vfs.File, from, to int64) (data []byte, unreadable error) {
	data = make([]byte, to-from)
	if vfs.ReadFull(f, data, from) == nil {
		return data, nil
	}

	for at := from; at < to; at = wholePages(at + 1) {
		page := data[at-from : min(wholePages(at+1), to)-from]
		if n, err := f.ReadAt(page, at); n < len(page) {
			clear(page[n:])
			if unreadable = err; errors.Is(err, io.EOF) {
				unreadable = io.ErrUnexpectedEOF // the segment has shrunk, which is damage
			}
		}
	}
	return data, unreadable
}

// take collects the entries of the record at the cursor, if it belongs to one of the groups.
func (r *relocation) take(payload []byte) {
	g := r.byID[groupOf(payload)]
	if g == nil {
		return
	}
	w, _, err := decodeGroup(slices.Clone(payload), nil)
	if err != nil {
		return
	}

	for _, e := range w.Entries {
		g.entries = append(g.entries, readEntry{e, r.cursor})
	}
}

// readEntry is an entry with the place of its record.
type readEntry struct {
	Entry
	at record.Place
}

// needed returns the entries of the group that are neither compacted nor superseded, and whether all of them have been read.
func (g *relocated) needed() (entries []Entry, whole bool) {
	first := max(g.compact+1, g.spans[0].first)
	spans := g.spans
	for _, e := range g.entries {
		for len(spans) > 1 && !before(e.at, record.Place{Segment: spans[1].segment, Offset: spans[1].from}) {
			spans = spans[1:]
		}
		// The place decides: a superseded entry must not stand in for a damaged one with its index.
		if spans[0].includes(e.at) && first <= e.Index && e.Index <= spans[0].last {
			entries = append(entries, e.Entry)
		}
	}
	return entries, first+uint64(len(entries)) == g.last+1
}
