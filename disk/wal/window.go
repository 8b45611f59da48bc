package wal

import (
	"errors"
	"fmt"
	"io"

	"weir/disk/record"
	"weir/disk/vfs"
)

// A scan sees its segment through a window: the whole file, or Options.BufferBytes of it, or one frame if that is larger.

// load begins the scan of a segment. The window of the previous scan is overwritten.
func (r *recovery) load(file *segmentFile) (*scan, error) {
	f, err := r.fs.Open(r.dir + "/" + segmentName(file.id))
	if err != nil {
		return nil, fmt.Errorf("open segment %d: %w", file.id, err)
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("segment %d: %w", file.id, err), f.Close())
	}

	s := &scan{r: r, file: file, limit: size, off: framesAt(file.key), info: SegmentInfo{ID: file.id, FileBytes: size}}
	s.place(0, 0)
	return s, errors.Join(s.fill(f), f.Close())
}

// windowBytes returns the usual size of the window on a file. Without a bound it suits the whole chain, because new memory costs more than
// the read that fills it.
func (r *recovery) windowBytes(fileBytes int64) int64 {
	for _, file := range r.chain {
		fileBytes = max(fileBytes, r.sizes[file.id])
	}
	if r.opts.BufferBytes > 0 {
		return min(fileBytes, r.opts.BufferBytes)
	}
	return fileBytes
}

// place moves the window over [from, to), without reading.
func (s *scan) place(from, to int64) {
	s.dataAt = from / pageBytes * pageBytes
	size := wholePages(max(to-s.dataAt, s.r.windowBytes(s.info.FileBytes)))
	if int64(len(s.r.buffer)) < size {
		s.r.buffer = make([]byte, size)
	}
	s.data = s.r.buffer[:min(size, s.info.FileBytes-s.dataAt)]
}

// fill reads the window. Unreadable sectors are recorded and read as zeros.
func (s *scan) fill(f vfs.File) error {
	n, err := f.ReadAt(s.data, s.dataAt)
	clear(s.data[n:])
	if err == nil || errors.Is(err, io.EOF) {
		return nil
	}

	for at := n / pageBytes * pageBytes; at < len(s.data); at += pageBytes {
		page, off := s.data[at:min(at+pageBytes, len(s.data))], s.dataAt+int64(at)
		if _, err = f.ReadAt(page, off); err == nil {
			continue
		}
		if s.r.opts.Patient || !errors.Is(err, vfs.ErrIO) {
			return fmt.Errorf("read segment %d: %w", s.file.id, err)
		}
		if end := off + int64(len(page)); end > s.unreadable {
			s.unreadable = end
			s.r.note("segment %d is unreadable at %d", s.file.id, off)
		}
	}
	return nil
}

// bytes returns the segment from an offset on, at least up to another one or to its limit. They are valid until the next call. Once s.err
// is set they are zeros, which ends the scan.
func (s *scan) bytes(from, to int64) []byte {
	from, to = min(from, s.limit), min(to, s.limit) // a file may end inside of padding
	if from < s.dataAt || to > s.dataAt+int64(len(s.data)) {
		s.place(from, to)
		if s.err == nil {
			s.err = s.refill()
		}
		if s.err != nil {
			clear(s.data)
		}
	}
	return s.data[from-s.dataAt : min(s.limit-s.dataAt, int64(len(s.data)))]
}

func (s *scan) refill() error {
	f, err := s.r.fs.Open(s.r.dir + "/" + segmentName(s.file.id))
	if err != nil {
		return fmt.Errorf("open segment %d: %w", s.file.id, err)
	}
	return errors.Join(s.fill(f), f.Close())
}

// frameAt is record.Key.Next at an offset of the segment.
func (s *scan) frameAt(off, durable int64) (record.Frame, error) {
	data := s.bytes(off, off+record.HeaderBytes)
	frame, err := s.file.key.Next(data, off, durable)
	if frame.End > off+int64(len(data)) && frame.End <= s.limit {
		return s.file.key.Next(s.bytes(off, frame.End), off, durable)
	}
	return frame, err
}

// find is record.Key.Find in the segment from an offset on.
func (s *scan) find(off int64) (int64, bool) {
	for {
		data := s.bytes(off, off+record.HeaderBytes)
		end := off + int64(len(data))
		if at, ok := s.file.key.Find(data, off); ok || end >= s.limit {
			return at, ok
		}
		off = end - record.HeaderBytes + record.Align // the first header that the window has cut
	}
}

// copyOut appends the bytes [from, to) of the segment, as far as its file f has them. Unlike bytes, it never makes up zeros for what the
// scan has seen intact, so they may be written back.
func (s *scan) copyOut(dst []byte, f vfs.File, from, to int64) ([]byte, error) {
	from, to = min(from, s.info.FileBytes), min(to, s.info.FileBytes)
	if s.r.opts.BufferBytes == 0 {
		return append(dst, s.data[from:to]...), nil
	}
	start := len(dst)
	dst = append(dst, make([]byte, to-from)...)
	return dst, vfs.ReadFull(f, dst[start:], from)
}
