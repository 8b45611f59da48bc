package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"weir/disk/vfs"
)

// BlockInfo is a block as found on the disk, for Restore.
type BlockInfo struct {
	// State is the block's state in the checkpoint.
	State BlockState

	contents catalog
	usage    usage
	form     *form
	unsaved  bool // LoadForRepair has sealed it, which the checkpoint does not know
}

// Load checks that the blocks of a checkpoint are there. Of a sealed block it reads the header, and the footer only if the header is not
// as expected or the state lacks the sequences. It scans a block that is unsealed. The error wraps ErrCorrupt if it finds a block missing
// or too damaged to use. Other damage shows when a message is read or scrubbed.
func (f *Files) Load(states []BlockState) ([]BlockInfo, error) {
	return f.loadEach(states, f.load)
}

// LoadOwn is like Load, for a checkpoint that this replica has made, whose states therefore have the secrets of its files. Of a short block
// it checks only that the directory lists it, so that a start takes no longer for a stream that has many. blockBytes is as in IndexOptions.
func (f *Files) LoadOwn(states []BlockState, blockBytes int) ([]BlockInfo, error) {
	blockBytes = cmp.Or(blockBytes, BlockBytesDefault)
	var listed []BlockID
	if slices.ContainsFunc(states, func(s BlockState) bool { return s.short(blockBytes) }) {
		var err error
		if listed, err = f.List(); err != nil {
			return nil, err
		}
	}
	return f.loadEach(states, func(s *BlockState) (BlockInfo, error) {
		if _, exists := slices.BinarySearch(listed, s.ID); exists && s.short(blockBytes) {
			return f.loaded(s, formOf(s.secret, f.group, s.ID), table{}), nil
		}
		return f.load(s)
	})
}

// LoadForRepair is like Load, but also accepts a block in which the messages cannot be found, if its state says which they are. That block
// counts as sealed, with a damaged footer: reading any of its messages fails, until another replica's block replaces it.
func (f *Files) LoadForRepair(states []BlockState) ([]BlockInfo, error) {
	return f.loadEach(states, f.loadDamaged)
}

func (f *Files) loadEach(states []BlockState, load func(*BlockState) (BlockInfo, error)) ([]BlockInfo, error) {
	infos := make([]BlockInfo, 0, len(states))
	for i := range states {
		info, err := load(&states[i])
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		infos = append(infos, info)
	}
	if len(states) > 0 {
		f.dirState = dirUnsynced
		f.namesUnsynced = true // a killed process may have left entries that are not durable
	}
	return infos, f.Close()
}

func (f *Files) load(s *BlockState) (BlockInfo, error) {
	file, err := f.file(s.ID)
	if err != nil {
		return BlockInfo{}, missing(s.ID, err)
	}
	var found table
	form := formOf(s.secret, f.group, s.ID)
	if !s.Sealed || s.Sparse && !s.Packed || !f.looksRight(file, s) {
		found, form, err = f.loadTable(s, form)
	}
	if err != nil {
		return BlockInfo{}, err
	}
	return f.loaded(s, form, found), nil
}

// loaded records a block that has been found.
func (f *Files) loaded(s *BlockState, form *form, found table) BlockInfo {
	f.forms[s.ID] = form
	f.durable[s.ID] = s.Sealed
	if s.Packed && s.erased > 0 || s.tainted {
		f.doomed[s.ID] = true
	}
	return newBlockInfo(s, form, found)
}

func (f *Files) loadDamaged(s *BlockState) (BlockInfo, error) {
	info, err := f.load(s)
	// The state of a sparse block counts messages, not sequences, and an old block cannot be mended.
	if !errors.Is(err, ErrCorrupt) || IsMissing(err) || s.Sparse || s.old() {
		return info, err
	}

	sealed := *s
	sealed.Sealed = true
	f.forms[s.ID] = formOf(s.secret, f.group, s.ID)
	f.doomed[s.ID] = true // the file may go on with later messages, where no erase would find them
	info = newBlockInfo(&sealed, f.forms[s.ID], table{})
	info.unsaved = !s.Sealed
	return info, nil
}

// looksRight reports whether a file has the header and the length that its state says.
func (f *Files) looksRight(file vfs.File, s *BlockState) bool {
	header, err := f.headerOf(s.ID)
	if err != nil || header.secret != s.secret {
		return false
	}
	size, err := file.Size()
	return err == nil && size >= s.Length()
}

// loadTable finds the messages of a block. It tries both secrets. The state's is right if the header is damaged; the header's is right if
// the block was reused when another replica's state was installed.
func (f *Files) loadTable(s *BlockState, told *form) (table, *form, error) {
	if s.Sealed {
		found, err := f.readFooter(&s.Outline, told)
		if !errors.Is(err, ErrCorrupt) {
			return found, told, err
		}
		if header, err := f.headerOf(s.ID); err == nil && header.old == s.old() {
			if found, err := f.readFooter(&s.Outline, header); !errors.Is(err, ErrCorrupt) {
				return found, header, err
			}
		}
	}
	data := make([]byte, s.Size)
	if err := f.ReadRange(s.ID, 0, data); err != nil {
		return table{}, told, err
	}
	return f.scan(data, s)
}

// newBlockInfo combines a state with the block's table, which is empty if it was not read.
func newBlockInfo(s *BlockState, form *form, found table) BlockInfo {
	info := BlockInfo{State: *s, form: form, usage: s.usage}
	c := &info.contents
	c.Outline = new(s.Outline)
	c.live = s.liveSet(&found)
	switch {
	case s.Packed:
	case found.places != nil:
		for i, place := range found.places {
			if place == 0 {
				c.live.Remove(found.seqAt(i)) // the count of live messages then shows that the block lacks one
			}
		}
		c.listed = found.listed()
		c.seqsSum = found.seqsSum()
		info.usage = found.measure(&c.live, s.Size)
	case s.usage.largest == 0:
		info.usage = usage{liveBytes: s.Size - form.headerBytes(), unmeasured: s.Count - int(c.live.Len())}
	}
	if !s.Sealed {
		c.table, c.listed = found, nil
	}
	return info
}

// scan finds the messages in the bytes of a block, with the secret that its header has or, if that is damaged, the state.
func (f *Files) scan(data []byte, s *BlockState) (table, *form, error) {
	told := formOf(s.secret, f.group, s.ID)
	header, err := parseBlockHeader(data, f.group, s.ID)
	if errors.Is(err, ErrVersion) || err != nil && s.old() {
		return table{}, told, err
	}
	if err == nil {
		found, err := header.scanBlock(data, &s.Outline)
		if err == nil || s.old() || header.secret == s.secret {
			return found, header, err
		}
	}
	found, err := told.scanBlock(data, &s.Outline)
	return found, told, err
}

// scanBlock finds the messages in the bytes of a block.
func (f *form) scanBlock(data []byte, s *Outline) (table, error) {
	t := table{first: s.First}
	for at := f.headerBytes(); at < len(data); {
		size, ok := f.frameSize(data[at:])
		if ok && !f.old {
			// The size of a damaged message may lead into the payload of another one, where a client may have put anything.
			ok = f.sealed(data[at:], at)
		}
		seq := sequenceOf(data[at:])
		if !ok || seq < s.First || seq > s.Last || t.count() > 0 && seq <= t.last() {
			return table{}, fmt.Errorf("message at offset %d of block %d: %w", at, s.ID, ErrCorrupt)
		}
		t.put(seq, at)
		at += size
	}
	if s.Sparse {
		if t.count() != s.Count {
			return table{}, fmt.Errorf("block %d holds %d messages of %d: %w", s.ID, t.count(), s.Count, ErrCorrupt)
		}
		if !s.Sealed && (t.seqAt(0) != s.First || t.last() != s.Last) { // the index goes on from this table
			return table{}, fmt.Errorf("block %d holds other sequences than [%d,%d]: %w", s.ID, s.First, s.Last, ErrCorrupt)
		}
		return t, nil
	}
	places := make([]uint32, s.Count)
	for i, rel := range t.seqs {
		places[rel] = t.places[i]
	}
	return table{first: s.First, places: places}, nil
}

// Locs appends the locations of the checkpoint's live messages in ascending order of sequence.
func (b *BlockInfo) Locs(dst []Loc) []Loc {
	b.contents.live.Ranges(func(first, last uint64) bool {
		for n := range last - first + 1 {
			dst = append(dst, b.contents.locate(first+n, b.usage.largest))
		}
		return true
	})
	return dst
}
