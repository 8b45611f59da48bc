package msgstore

import (
	"errors"
	"fmt"

	"weir/disk/vfs"
)

// BlockInfo is a block as found on the disk, for Restore.
type BlockInfo struct {
	// State is the block's state in the checkpoint.
	State BlockState
	// found says where the messages are.
	found table
	form  *form
}

// Load locates the messages of a checkpoint's blocks. It reads the footers of sealed blocks, and scans a block that is unsealed or has a
// damaged footer. The error wraps ErrCorrupt if a block is damaged or missing. A damaged message that can be skipped is still indexed, and
// fails when it is read.
func (f *Files) Load(states []BlockState) ([]BlockInfo, error) {
	infos := make([]BlockInfo, 0, len(states))
	for i := range states {
		info, err := f.load(&states[i])
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		infos = append(infos, info)
	}
	if len(states) > 0 {
		f.exists, f.newDir, f.newDirs = true, true, true // a killed process may have left entries that are not durable
	}
	return infos, f.Close()
}

func (f *Files) load(s *BlockState) (BlockInfo, error) {
	file, err := f.file(s.ID)
	if err != nil {
		return BlockInfo{}, missing(s.ID, err)
	}
	// Try both secrets. The state's is right if the header is damaged; the header's is right if the block was reused when another replica's
	// state was installed.
	info := BlockInfo{State: *s, form: formOf(s.secret, f.group, s.ID)}
	if s.Sealed {
		if info.found, err = info.form.readFooter(file, s); errors.Is(err, ErrCorrupt) {
			if header, headerErr := f.headerOf(s.ID); headerErr == nil && header.old == s.old() {
				info.form = header
				info.found, err = header.readFooter(file, s)
			}
		}
		if !errors.Is(err, ErrCorrupt) {
			f.forms[s.ID] = info.form
			return info, err
		}
	}
	data := make([]byte, s.Size)
	if err = readFull(file, data, 0); err != nil {
		err = fmt.Errorf("read block %d: %w", s.ID, err)
	}
	if err == nil {
		info.found, info.form, err = f.scan(data, s)
	}
	f.forms[s.ID] = info.form
	return info, err
}

// scan finds the messages in the bytes of a block, with the secret that its header has or, if that is damaged, the state.
func (f *Files) scan(data []byte, s *BlockState) (table, *form, error) {
	told := formOf(s.secret, f.group, s.ID)
	header, err := parseBlockHeader(data, f.group, s.ID)
	if errors.Is(err, ErrVersion) || err != nil && s.old() {
		return table{}, told, err
	}
	if err == nil {
		found, err := header.scanBlock(data, s)
		if err == nil || s.old() || header.secret == s.secret {
			return found, header, err
		}
	}
	found, err := told.scanBlock(data, s)
	return found, told, err
}

// readFooter reads the table of a sealed block.
func (f *form) readFooter(file vfs.File, s *BlockState) (table, error) {
	data := make([]byte, f.footerBytes(s.Count, s.Sparse))
	if err := readFull(file, data, int64(s.Size)); err != nil {
		return table{}, err
	}
	return f.decodeFooter(data, s)
}

// scanBlock finds the messages in the bytes of a block.
func (f *form) scanBlock(data []byte, s *BlockState) (table, error) {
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
	t := table{first: b.found.first, seqs: b.found.seqs, places: append([]uint32(nil), b.found.places...)}
	t.bury(b.State.runs)
	for i, place := range t.places {
		if place != 0 && place&dead == 0 {
			dst = append(dst, Loc{Block: b.State.ID, Offset: place, Size: uint32(t.sizeAt(i, b.State.Size)), Seq: t.seqAt(i)})
		}
	}
	return dst
}
