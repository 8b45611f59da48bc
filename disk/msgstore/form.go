package msgstore

import (
	"encoding/binary"
	"fmt"

	"weir/disk/record"
	"weir/spec/ident"
)

// form holds the format version and the seal of a block.
type form struct {
	old    bool // versionOld
	secret record.Secret
	seal   record.Seal
}

const (
	headBytesOld       = 31               // of a message, before its subject
	headBytesMax       = headBytesOld + 8 // the seal follows
	blockHeaderOld     = 16
	footerHeadBytesOld = 8

	footerPlace = 1 << 63 // in the place of a seal: a footer begins there, not a message
)

// formOf returns the form of a block with a secret; the zero secret stands for versionOld.
func formOf(secret record.Secret, group ident.Group, id BlockID) *form {
	if secret == (record.Secret{}) {
		return &form{old: true}
	}
	return &form{secret: secret, seal: record.NewSeal(secret, "weir message block", uint64(group), uint64(id))}
}

func (f *form) headBytes() int {
	if f.old {
		return headBytesOld
	}
	return headBytesMax
}

func (f *form) headerBytes() int {
	if f.old {
		return blockHeaderOld
	}
	return blockHeaderBytes
}

func (f *form) footerHeadBytes() int {
	if f.old {
		return footerHeadBytesOld
	}
	return footerHeadBytes
}

// appendBlockHeader appends the header of a new block.
func appendBlockHeader(dst []byte, group ident.Group, id BlockID, f *form) []byte {
	dst = append(dst, magic...)
	dst = append(dst, version)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(id))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(group))
	return append(dst, f.secret[:]...)
}

// parseBlockHeader returns the form of the block whose file begins with data. The error wraps ErrCorrupt where there is no header,
// and where it is that of another block or another group.
func parseBlockHeader(data []byte, group ident.Group, id BlockID) (*form, error) {
	if len(data) < blockHeaderOld || string(data[:len(magic)]) != magic {
		return nil, fmt.Errorf("block %d has no header: %w", id, ErrCorrupt)
	}
	v := data[len(magic)]
	if v != version && v != versionOld {
		return nil, fmt.Errorf("block %d has version %d, this server knows version %d: %w", id, v, version, ErrVersion)
	}
	if got := binary.LittleEndian.Uint64(data[8:]); got != uint64(id) {
		return nil, fmt.Errorf("block %d holds block %d: %w", id, got, ErrCorrupt)
	}
	if v == versionOld {
		return &form{old: true}, nil
	}
	if len(data) < blockHeaderBytes {
		return nil, fmt.Errorf("block %d has half a header: %w", id, ErrCorrupt)
	}
	if got := binary.LittleEndian.Uint64(data[16:]); got != uint64(group) {
		return nil, fmt.Errorf("block %d of group %d holds one of group %d: %w", id, group, got, ErrCorrupt)
	}
	return formOf(record.Secret(data[24:]), group, id), nil
}

// form returns the form of a block, as determined by Load or else from its header.
func (f *Files) form(id BlockID) (*form, error) {
	if known := f.forms[id]; known != nil {
		return known, nil
	}
	found, err := f.headerOf(id)
	if err == nil {
		f.forms[id] = found
	}
	return found, err
}

// headerOf reads the header of a block.
func (f *Files) headerOf(id BlockID) (*form, error) {
	file, err := f.file(id)
	if err != nil {
		return nil, missing(id, err)
	}
	var header [blockHeaderBytes]byte // a block of versionOld is longer as well
	if err := readFull(file, header[:], 0); err != nil {
		return nil, fmt.Errorf("read the header of block %d: %w", id, err)
	}
	return parseBlockHeader(header[:], f.group, id)
}

// noteHeader learns the form of a block from its first bytes, which are about to be written.
func (f *Files) noteHeader(w *BlockWrite) {
	if w.Offset > 0 {
		return
	}
	delete(f.forms, w.Block)
	if found, err := parseBlockHeader(w.Bytes, f.group, w.Block); err == nil {
		f.forms[w.Block] = found
	}
}
