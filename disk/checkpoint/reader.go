package checkpoint

import (
	"errors"
	"fmt"

	"weir/disk/record"
	"weir/disk/vfs"
)

// readBytes is the size of the pieces in which a file is read. A larger frame is read whole.
const readBytes = 1 << 20

// reader reads a checkpoint file from front to back, and holds one piece of it at a time. After an error the file seems to end.
type reader struct {
	f    vfs.File
	size int64
	buf  []byte
	at   int64 // offset of buf[0]
	err  error
	// keep, if not nil, gives each piece a buffer of its own, so that what was read stays valid.
	keep Allocator
}

// read calls use with a reader of the file of a generation. An error of the reader takes the place of that of use.
func read(fs vfs.FS, dir string, generation uint64, use func(*reader) error) error {
	r := &reader{}
	r.f, r.err = fs.Open(dir + "/" + fileName(generation))
	if r.err != nil {
		return readError(generation, r.err)
	}
	var err error
	r.size, r.err = r.f.Size()
	if r.err == nil {
		err = use(r)
	}
	if failure := errors.Join(r.err, r.f.Close()); failure != nil {
		return readError(generation, failure)
	}
	return err
}

func readError(generation uint64, err error) error {
	if errors.Is(err, vfs.ErrIO) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return fmt.Errorf("read checkpoint %d: %w", generation, err)
}

// from returns bytes of the file from an offset on: at least n, unless it ends before. They are valid until the next call, but see keep.
func (r *reader) from(off, n int64) []byte {
	if r.err != nil || off >= r.size {
		return nil
	}
	if off < r.at || min(off+n, r.size) > r.at+int64(len(r.buf)) {
		length := min(max(n, readBytes), r.size-off)
		if r.keep != nil {
			r.buf = r.keep.Allocate(int(length))
		} else if int64(cap(r.buf)) < length {
			r.buf = make([]byte, length)
		}
		r.buf, r.at = r.buf[:length], off
		r.err = vfs.ReadFull(r.f, r.buf, off)
	}
	if r.err != nil {
		return nil
	}
	return r.buf[off-r.at:]
}

// frame reads the frame at an offset, as record.Key.Next does. Its payload is valid until the next call.
func (r *reader) frame(key *record.Key, off int64) (record.Frame, error) {
	data := r.from(off, record.HeaderBytes)
	frame, err := key.Next(data, off, 0)
	if err != nil && frame.End > off+int64(len(data)) && frame.End <= r.size {
		return key.Next(r.from(off, frame.End-off), off, 0)
	}
	return frame, err
}

// find returns the offset of the first good header at or after an offset, or false.
func (r *reader) find(key *record.Key, off int64) (int64, bool) {
	for {
		data := r.from(off, 2*record.HeaderBytes)
		if at, ok := key.Find(data, off); ok {
			return at, true
		}
		if len(data) < 2*record.HeaderBytes {
			return 0, false
		}
		off += int64(len(data)-record.HeaderBytes) / record.Align * record.Align // a header may begin in this piece and end in the next
	}
}
