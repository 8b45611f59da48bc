package wal

import (
	"cmp"
	"errors"
	"fmt"
	"sort"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/assert"
)

// Unread stands for the entries of a group that Open has verified and left on the disk; see Options.BufferBytes. It takes 16 bytes for each
// record. It is valid until the log is changed or Log.EndRecovery is called.
type Unread struct {
	// First and Last are the indexes of the entries. There is at least one.
	First, Last uint64
	// Types has the bits of all their types, and perhaps more.
	Types uint8

	records []recordPlace // ascending; each holds the entries up to the first of the next
	reader  *recordReader
}

// recordPlace locates a record with entries.
type recordPlace struct {
	first   uint64
	segment uint32 // position in the chain
	offset  uint32 // in units of record.Align
}

// add notes the entries of a record, which may overwrite a suffix.
func (u *Unread) add(entries []Entry, segment int, offset int64) {
	if len(entries) == 0 {
		return
	}

	first, n := entries[0].Index, len(u.records)
	if first > u.Last+1 {
		n = 0 // the same write has moved the compaction mark above all of them
	}
	for n > 0 && u.records[n-1].first >= first {
		n--
	}
	if n == 0 || first < u.First {
		u.First, u.Types, n = first, 0, 0
	}

	u.records = append(u.records[:n], recordPlace{first, uint32(segment), uint32(offset / record.Align)})
	u.Last = entries[len(entries)-1].Index
	for i := range entries {
		u.Types |= entries[i].Type
	}
}

// compact drops the entries up to and including an index.
func (u *Unread) compact(index uint64) {
	if index >= u.Last {
		*u = Unread{}
	} else if index >= u.First {
		u.First = index + 1
		u.records = u.records[u.holder(u.First):]
	}
}

// holder returns the position of the record that has an entry.
func (u *Unread) holder(index uint64) int {
	assert.True(u.First <= index && index <= u.Last, "the entry is in the log", index, u.First, u.Last)
	return sort.Search(len(u.records), func(i int) bool { return u.records[i].first > index }) - 1
}

// Read returns the entry at an index and those that follow it in its record. They share a buffer, which belongs to the caller.
func (u *Unread) Read(index uint64) ([]Entry, error) {
	at, last := u.holder(index), u.Last
	if at+1 < len(u.records) {
		last = u.records[at+1].first - 1
	}

	place := u.records[at]
	segment, offset := u.reader.chain[place.segment], int64(place.offset)*record.Align
	entries, err := u.reader.read(segment, offset)
	if err == nil && (uint64(len(entries)) <= last-place.first || entries[0].Index != place.first) {
		err = ErrCorrupt
	}
	if err != nil {
		return nil, fmt.Errorf("read segment %d at %d again: %w", segment.id, offset, err)
	}
	return entries[index-place.first : last-place.first+1], nil
}

// recordReader reads single records of the recovered segments. It keeps the last file open.
type recordReader struct {
	fs    vfs.FS
	dir   string
	chain []*segmentFile

	open *segmentFile
	f    vfs.File
}

func (r *recordReader) read(segment *segmentFile, offset int64) ([]Entry, error) {
	if r.open != segment {
		err := r.close()
		if err == nil {
			r.f, err = r.fs.Open(r.dir + "/" + segmentName(segment.id))
		}
		if err != nil {
			return nil, err
		}
		r.open = segment
	}

	frame, err := r.frame(offset, offset+record.HeaderBytes)
	if frame.End > 0 { // the header has told the size
		frame, err = r.frame(offset, frame.End)
	}
	if err != nil {
		return nil, err
	}
	w, _, err := decodeGroup(frame.Payload, nil)
	return w.Entries, err
}

func (r *recordReader) frame(from, to int64) (record.Frame, error) {
	// The scan has accepted a frame that had zeros in an unreadable sector. So the checksum decides here too, or no start would succeed.
	data, unreadable := readAround(r.f, from, to)
	frame, err := r.open.key.Next(data, from, to)
	if err != nil {
		return frame, cmp.Or(unreadable, err)
	}
	return frame, nil
}

func (r *recordReader) close() error {
	if r == nil || r.open == nil {
		return nil
	}
	r.open = nil
	return r.f.Close()
}

// Rescan is Scan for an open log, with about that many bytes of it in memory at a time. The groups have Unread in place of entries, and
// EndRecovery must follow.
func (l *Log) Rescan(bufferBytes int64) (Recovered, error) {
	r := recovery{fs: l.fs, dir: l.dir, opts: Options{BufferBytes: bufferBytes}}
	err := errors.Join(l.EndRecovery(), r.run())
	l.reader = r.reader
	return r.out, err
}

// EndRecovery releases what Unread needs.
func (l *Log) EndRecovery() error { return l.reader.close() }
