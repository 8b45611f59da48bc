package msgstore

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"weir/disk/vfs"
)

// Erase returns the place of a message for Files.Erase; false when it is not there. The caller must forget the message next.
//
// A message in a packed block cannot be overwritten without putting its neighbours at risk. The block is marked instead, also in its
// state, and the next Rewrite replaces it.
func (x *Index) Erase(seq uint64) (Loc, bool) {
	loc, ok := x.Lookup(seq)
	if !ok {
		return Loc{}, false
	}
	if b := x.find(seq); b.Packed {
		b.erased = true
		b.dirty = true
	}
	if slices.Contains(x.rewriting.from, loc.Block) {
		x.rewriting.erased = true
	}
	return loc, true
}

// Erasing reports whether a block waits for a Rewrite because it holds an erased message.
func (x *Index) Erasing() bool {
	return slices.ContainsFunc(x.blocks, func(b *block) bool { return b.erased })
}

// copying describes the latest rewrite. Its messages exist twice until the old blocks are removed.
type copying struct {
	from []*Outline
	to   *Outline
}

// other returns the other place that a message may have.
func (c *copying) other(loc Loc) (Loc, bool) {
	var others []*Outline
	switch {
	case c.to == nil:
	case loc.Block == c.to.ID:
		others = c.from
	case slices.ContainsFunc(c.from, func(from *Outline) bool { return from.ID == loc.Block }):
		others = []*Outline{c.to}
	}
	for _, block := range others {
		if block.First <= loc.Seq && loc.Seq <= block.Last {
			return Loc{Block: block.ID, Seq: loc.Seq, in: block, entry: entryUnknown}, true
		}
	}
	return Loc{}, false
}

// entryUnknown is beyond the entries of every block, so that the whole footer is searched.
const entryUnknown = math.MaxInt32

// Erase overwrites subject, header and payload of a message with zeros. Its place, sequence and time stay, so that the
// block can still be read; the index must not hand the place out any more. Where a Rewrite has just copied the message,
// both places are overwritten, whichever of them is given. It is durable after the next Sync.
//
// A packed block is overwritten as a whole, when it is removed.
func (f *Files) Erase(loc Loc) error {
	if other, ok := f.copied.other(loc); ok {
		// The other block may be removed or damaged; only the given location must be erased.
		if err := f.erase(other); err != nil && !errors.Is(err, ErrCorrupt) {
			return errors.Join(err, f.erase(loc)) // on a full disk both writes are kept for later
		}
	}
	return f.erase(loc)
}

func (f *Files) erase(loc Loc) error {
	form, err := f.form(loc.Block)
	if err != nil {
		return err
	}
	if loc.Packed() {
		f.doomed[loc.Block] = true
		return nil
	}
	data, place, err := f.frame(loc, form)
	if err != nil {
		return err
	}
	if err := f.unshare(loc.Block); err != nil {
		return err
	}
	return f.Write([]BlockWrite{{Block: loc.Block, Offset: int64(place.Offset), Bytes: form.eraseMessage(data, place)}})
}

// shred overwrites a block with zeros before it is removed, if it holds an erased message.
func (f *Files) shred(id BlockID) error {
	if !f.doomed[id] {
		return nil
	}
	err := f.overwrite(id)
	// Where overwriting takes space, it does not reach the old bytes anyway.
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrNoSpace) {
		return nil
	}
	return fmt.Errorf("overwrite block %d, which holds an erased message: %w", id, err)
}

func (f *Files) overwrite(id BlockID) error {
	file, err := f.file(id)
	if err != nil {
		return err
	}
	size, err := file.Size()
	if err != nil {
		return err
	}
	if _, err := file.WriteAt(make([]byte, size), 0); err != nil {
		return err
	}
	return file.Sync()
}
