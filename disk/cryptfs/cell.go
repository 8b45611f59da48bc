package cryptfs

import (
	"crypto/cipher"
	"encoding/binary"
)

// CellBytes is the size of a cell, which the device must write atomically.
const CellBytes = 512

const (
	labelBytes   = 28 // cipher, data key and salt
	nonceBytes   = 12
	tagBytes     = 16
	headBytes    = labelBytes + nonceBytes
	contentBytes = CellBytes - headBytes - tagBytes

	pageBytes    = 4096
	cellsPerPage = (pageBytes + contentBytes - 1) / contentBytes

	// sealsMax bounds the cells that are sealed with one derived key. It is far below the limits of both ciphers.
	sealsMax = 1 << 24
)

// cellAt returns the index of the cell that holds an offset of the contents.
func cellAt(off int64) int64 { return off/pageBytes*cellsPerPage + off%pageBytes/contentBytes }

// cellStart returns the offset of the first byte that a cell holds.
func cellStart(index int64) int64 {
	return index/cellsPerPage*pageBytes + index%cellsPerPage*contentBytes
}

// storedSize returns the size of the underlying file for contents of the given size.
func storedSize(size int64) int64 {
	if size == 0 {
		return 0
	}
	last := cellAt(size - 1)
	return (last+1)*CellBytes + size - cellStart(last)
}

// contentSize is the inverse of storedSize. It is monotonic over all sizes, including those that an interrupted write leaves.
func contentSize(stored int64) int64 {
	last := stored/CellBytes - 1
	if last < 0 {
		return 0
	}
	return min(cellStart(last)+stored%CellBytes, cellStart(last+1))
}

// cellKey is a derived key, with the label that names it in a cell.
type cellKey struct {
	label [labelBytes]byte
	aead  cipher.AEAD // nil if the label names no key
}

// seal encrypts f.content into cell with a nonce that has not been used before.
func (f *file) seal(cell []byte, index int64) {
	if f.sealer.aead == nil || f.seals == sealsMax {
		f.sealer, f.seals = f.fs.keys.derive(f.fs.keys.newLabel(f.fs.salts)), 0
	}
	f.seals++
	copy(cell, f.sealer.label[:])
	nonce := cell[labelBytes:headBytes]
	clear(nonce)
	binary.LittleEndian.PutUint32(nonce, f.seals)
	binary.LittleEndian.PutUint64(f.index[:], uint64(index))
	f.sealer.aead.Seal(cell[headBytes:headBytes], nonce, f.content[:], f.index[:])
}

// unseal decrypts cell into f.content. If the cell is not authentic, it zeroes f.content and returns false.
func (f *file) unseal(cell []byte, index int64) bool {
	if label := [labelBytes]byte(cell); label != f.opener.label {
		f.opener = f.fs.keys.derive(label)
	}
	if aead := f.opener.aead; aead != nil {
		binary.LittleEndian.PutUint64(f.index[:], uint64(index))
		if _, err := aead.Open(f.content[:0], cell[labelBytes:headBytes], cell[headBytes:CellBytes], f.index[:]); err == nil {
			return true
		}
	}
	clear(f.content[:])
	return false
}
