package msgstore

import (
	"errors"

	"weir/disk/vfs"
)

// A block that a durable checkpoint has as sealed is stable: nothing is appended to its file. It can be read without waiting for the writes
// of its stream. Such a read may find the file removed, hollowed, replaced or partly erased. It cannot return another message, because it
// verifies seal and checksum with the secret that the index knows.

// StateSaved records that the sections of the last TakeState are durable.
func (x *Index) StateSaved() {
	for _, b := range x.blocks {
		b.stable = b.stable || b.taken
	}
}

// place returns the place of a live message.
func (b *block) place(seq uint64) Loc {
	loc := b.locate(seq, b.largest)
	if b.stable && !b.form.old {
		loc.form = b.form
	}
	return loc
}

// Stable reports whether a StableReader can read the place.
func (l *Loc) Stable() bool { return l.form != nil }

// Ordered returns the same place for a read by the stream's Files.
func (l *Loc) Ordered() Loc {
	ordered := *l
	ordered.form = nil
	return ordered
}

// StableReader reads stable blocks of one stream. It shares nothing with the stream's Files or with other readers. Its errors are no sign
// of damage: only Files can tell.
type StableReader struct{ files Files }

// NewStableReader returns a reader for the blocks in a directory.
func NewStableReader(fsys vfs.FS, dir string) *StableReader {
	return &StableReader{Files{fs: fsys, dir: dir, forms: map[BlockID]*form{}, beside: true}}
}

var errErased = errors.New("the message was erased while it was read")

// ReadEachWith is Files.ReadEachWith for stable places in one block.
func (r *StableReader) ReadEachWith(scratch *Scratch, locs []Loc, visit func(Msg, error)) {
	r.turnTo(&locs[0])
	r.files.ReadEachWith(scratch, locs, func(m Msg, err error) {
		if err == nil && m.erased() {
			m, err = Msg{}, errErased
		}
		visit(m, err)
	})
}

// ReadAhead is Files.ReadAhead for a stable place.
func (r *StableReader) ReadAhead(loc Loc) []Msg {
	r.turnTo(&loc)
	return r.files.ReadAhead(loc)
}

// turnTo prepares for reading a place. Only the file of its block stays open.
func (r *StableReader) turnTo(loc *Loc) {
	if r.files.forms[loc.Block] != loc.form {
		r.Close()
		clear(r.files.forms)
		r.files.forms[loc.Block] = loc.form
	}
}

// Close closes the file that was read last.
func (r *StableReader) Close() { _ = r.files.Close() } // nothing was written
